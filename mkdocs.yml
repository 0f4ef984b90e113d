# `make docs` builds this site into site/. It needs no network.
site_name: Cascade Lab
site_description: Reproduces Target's cascading failure of January 2019, and tests whether a log shipper loses lines
docs_dir: docs
site_dir: site
strict: true
use_directory_urls: false  # The pages must open from a folder, without a server.
theme:
  name: material
  font: false  # The theme would download a font.
  icon:
    logo: material/pulse
  features: [navigation.sections, navigation.footer, navigation.top, content.code.copy, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: blue grey
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey
      toggle: {icon: material/weather-sunny, name: Light}
plugins: [search, offline]
hooks: [scripts/docs.py]
extra_css: [assets/site.css]
extra_javascript: [assets/access.js]
extra:
  generator: false
  polyfills: [assets/iframe-worker.js]  # The offline search needs this file, which the theme would download.
markdown_extensions:
  - attr_list
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - Start:
      - Overview: index.md
      - start/install.md
      - Tutorial: cascade/tutorial.md
      - start/concepts.md
      - start/troubleshooting.md
      - start/known-issues.md
  - The cascade:
      - Findings: cascade/findings.md
      - Evidence: cascade/evidence.md
      - Target's incident: cascade/incident.md
      - cascade/chain.md
      - cascade/report.md
  - Your platform:
      - What to do: cascade/your-platform.md
      - cascade/margin.md
      - Your alerts: cascade/alerts.md
      - cascade/fixes.md
      - cascade/recovery.md
  - Log shippers:
      - Tutorial: shippers/tutorial.md
      - shippers/inputs.md
      - shippers/destinations.md
      - reference/scenarios.md
      - shippers/scorecard.md
      - reference/counting.md
      - shippers/patches.md
      - Results: shippers/results.md
      - start/ci.md
  - Experiments:
      - experiments/built-in.md
      - experiments/first-experiments.md
      - experiments/writing.md
      - experiments/sweeps.md
      - experiments/shippers.md
      - experiments/your-cluster.md
      - experiments/simulator.md
  - Reference:
      - reference/commands.md
      - reference/fields.md
      - reference/verdict.md
      - reference/doubts.md
      - reference/files.md
      - cascade/metrics.md
      - reference/python.md

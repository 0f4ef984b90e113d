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
      - first-steps.md
      - trouble.md
  - Log shippers:
      - shipper-tutorial.md
      - shippers.md
  - The cascade:
      - chain.md
      - cluster.md
      - report.md
      - lessons.md
      - fixes.md
      - recovery.md
      - your-platform.md
  - More ways to run:
      - experiments.md
      - compare.md
      - Your own cluster: your-cluster.md
      - ci.md
      - simulator.md
  - Background:
      - incident.md
      - fidelity.md
      - code.md
  - Reference:
      - reference/commands.md
      - reference/fields.md
      - reference/live.md
      - Which Docker: reference/engines.md
      - Longest outage: reference/edge.md
      - reference/verdict.md
      - reference/sizing.md
      - reference/timers.md
      - reference/cascade-runs.md
      - reference/queries.md
      - reference/existing-cluster.md
      - reference/files.md
      - reference/exports.md
      - reference/cascade-in-ci.md
      - reference/scenarios.md
      - reference/steps.md
      - reference/scorecard.md
      - reference/shipper-fix.md
      - reference/measurements.md
      - reference/shipper-inputs.md
      - reference/shippers-in-experiments.md
      - reference/destinations.md
      - reference/parts.md
      - reference/gossip.md
      - Log burst: reference/log-burst.md
      - reference/extend.md
      - reference/model.md
      - reference/large.md
      - reference/python.md
      - reference/pytest.md
      - reference/glossary.md

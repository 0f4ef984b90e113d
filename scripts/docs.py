"""Adapts the manual for MkDocs, which calls these hooks by their names (see mkdocs.yml).

The pages are written to be read on a code host too. For the built site, the README becomes the
first page, and each picture links to its full size.
"""

import re
from typing import Any

from mkdocs.structure.files import File, Files

from lab.core.paths import project

PICTURE_LINE = re.compile(r"^(?P<picture>!\[.*\]\((?P<path>.*)\))$", re.MULTILINE)
"""Matches a line that has only a picture: `![description](path)`."""


def on_files(files: Files, config: Any) -> Files:
    """Add the README to the site as its index page."""
    readme = (project() / "README.md").read_text(encoding="utf-8")

    # The README's links start at the repository's root, but the site's root is docs/.
    index_page = readme.replace("](docs/", "](")
    files.append(File.generated(config, "index.md", content=index_page))
    return files


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Turn each picture of a page into a link to its file, so that a phone can enlarge it."""
    return PICTURE_LINE.sub(r"[\g<picture>](\g<path>)", markdown)

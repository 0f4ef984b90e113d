"""These MkDocs hooks make the README the first page, and link each picture to its full size for phones."""

import re
from typing import Any

from mkdocs.structure.files import File, Files

from lab.core.paths import project

PICTURE = re.compile(r"^(!\[.*\]\((.*)\))$", re.MULTILINE)


def on_files(files: Files, config: Any) -> Files:
    """Add the README as the index page."""
    readme = (project() / "README.md").read_text(encoding="utf-8").replace("](docs/", "](")
    files.append(File.generated(config, "index.md", content=readme))
    return files


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Turn each picture of a page into a link to itself."""
    return PICTURE.sub(r"[\1](\2)", markdown)

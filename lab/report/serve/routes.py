"""The pages of `lab serve` by address. The HTTP server is in `lab.adapters.site`."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit

from lab.core.errors import LabError
from lab.core.stored import find_stored, open_stored
from lab.report.diff import page as diff
from lab.report.diff.sides import side
from lab.report.exports.openmetrics import plain
from lab.report.folder import read
from lab.report.run import page
from lab.report.run.control import control_of
from lab.report.serve.live_metrics import none_running
from lab.report.serve.run_index import FILES, RunIndex, display_name
from lab.report.template import FOLDER, fill

HTML = "text/html; charset=utf-8"
METRICS = "text/plain; version=0.0.4; charset=utf-8"


@dataclass(frozen=True, slots=True)
class Reply:
    """Status, type and content of one page."""

    status: int
    kind: str
    body: bytes


class Site:
    """Answers all requests of the site from the stored runs."""

    def __init__(self, index: RunIndex) -> None:
        self._index = index

    def answer(self, address: str) -> Reply:
        """The page at `/path?query`; an unknown path gives 404 with a link to the runs."""
        try:
            return self._page(address)
        except LabError as error:
            return _error_page(str(error))
        except Exception as error:  # noqa: BLE001  # one damaged run must not stop the site
            return _error_page(f"This page cannot be created: {type(error).__name__}: {error}", status=500)

    def _page(self, address: str) -> Reply:
        parts = urlsplit(address)
        query = {name: values[-1] for name, values in parse_qs(parts.query).items()}
        match [unquote(step, errors="surrogateescape") for step in parts.path.split("/")[1:]]:
            case [""]:
                return Reply(200, HTML, fill("site.html.j2", None, entries=self._index.entries()).encode())
            case ["metrics"]:
                live_metrics = self._index.live_metrics()
                return Reply(200, METRICS, plain(live_metrics.families() if live_metrics else none_running()))
            case ["dashboard.json"]:
                return Reply(200, "application/json", (FOLDER / "dashboard.json").read_bytes())
            case ["diff"]:
                return self._diff(query)
            case ["runs", name, file]:
                return self._file(name, file)
            case _:
                return _error_page(f"There is no page {parts.path}.")

    def _file(self, name: str, file: str) -> Reply:
        folder = self._index.folder_of(name)
        if folder is None or file not in FILES:
            return _error_page(f"There is no {file} of a run {name}.")
        if find_stored(folder / file):
            with open_stored(folder / file) as stored:
                return Reply(200, FILES[file], stored.read())
        return self._report(folder) if file == "report.html" else _error_page(f"The run {name} has no {file}.")

    def _report(self, folder: Path) -> Reply:
        """Render the report of a run without one, such as an active run."""
        history, verdict = read(folder)
        return Reply(200, HTML, page.render(history, verdict, control_of(folder, history)).encode())

    def _diff(self, query: Mapping[str, str]) -> Reply:
        sides = []
        for letter in "AB":
            if (folder := self._index.folder_of(query.get(letter.lower(), ""))) is None:
                return _error_page("To compare two runs use /diff?a=RUN&b=RUN.")
            sides.append(side(letter, display_name(folder.name), *read(folder)))
        return Reply(200, HTML, diff.render(*sides).encode())


def _error_page(why: str, status: int = 404) -> Reply:
    return Reply(status, HTML, fill("nothing.html.j2", None, why=why).encode(errors="replace"))

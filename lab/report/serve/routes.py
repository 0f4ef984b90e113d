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
from lab.report.serve.run_index import FILES, RunIndex, shown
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

    def __init__(self, shelf: RunIndex) -> None:
        self._shelf = shelf

    def answer(self, address: str) -> Reply:
        """The page at `/path?query`; an unknown path gives 404 with a link to the runs."""
        try:
            return self._page(address)
        except LabError as error:
            return _nothing(str(error))
        except Exception as error:  # noqa: BLE001  # one damaged run must not stop the site
            return _nothing(f"This page cannot be created: {type(error).__name__}: {error}", status=500)

    def _page(self, address: str) -> Reply:
        parts = urlsplit(address)
        asked = {name: values[-1] for name, values in parse_qs(parts.query).items()}
        match [unquote(step, errors="surrogateescape") for step in parts.path.split("/")[1:]]:
            case [""]:
                return Reply(200, HTML, fill("site.html.j2", None, entries=self._shelf.entries()).encode())
            case ["metrics"]:
                newest = self._shelf.newest()
                return Reply(200, METRICS, plain(newest.families() if newest else none_running()))
            case ["dashboard.json"]:
                return Reply(200, "application/json", (FOLDER / "dashboard.json").read_bytes())
            case ["diff"]:
                return self._diff(asked)
            case ["runs", name, file]:
                return self._file(name, file)
            case _:
                return _nothing(f"There is no page {parts.path}.")

    def _file(self, name: str, file: str) -> Reply:
        place = self._shelf.place(name)
        if place is None or file not in FILES:
            return _nothing(f"There is no {file} of a run {name}.")
        if find_stored(place / file):
            with open_stored(place / file) as stored:
                return Reply(200, FILES[file], stored.read())
        return self._report(place) if file == "report.html" else _nothing(f"The run {name} has no {file}.")

    def _report(self, place: Path) -> Reply:
        """Render the report of a run without one, such as an active run."""
        history, verdict = read(place)
        return Reply(200, HTML, page.render(history, verdict, control_of(place, history)).encode())

    def _diff(self, asked: Mapping[str, str]) -> Reply:
        sides = []
        for letter in "AB":
            if (place := self._shelf.place(asked.get(letter.lower(), ""))) is None:
                return _nothing("To compare two runs use /diff?a=RUN&b=RUN.")
            sides.append(side(letter, shown(place.name), *read(place)))
        return Reply(200, HTML, diff.render(*sides).encode())


def _nothing(why: str, status: int = 404) -> Reply:
    return Reply(status, HTML, fill("nothing.html.j2", None, why=why).encode(errors="replace"))

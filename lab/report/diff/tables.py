"""Builds the tables that compare two runs: their settings, verdicts, links and figures."""

from collections.abc import Callable, Mapping
from functools import cache

from pydantic_core import to_jsonable_python

from lab.checkers.requests import PHASES
from lab.checkers.result import LinkResult
from lab.core.formatting import NBSP, number
from lab.experiments.experiment import Experiment
from lab.history.event_fields import COUNT_FIELDS
from lab.report.chain_figures import INCIDENT_FIGURES_WITH_LATENCIES
from lab.report.diff.failovers import compare_failovers
from lab.report.diff.machines import FACT_TITLES, compare_machines
from lab.report.diff.rows import MISSING, DiffRow, DiffTable, pair_cells
from lab.report.diff.sides import AlignedRun
from lab.report.key_figures import KeyFigures
from lab.report.link_titles import link_titles
from lab.report.run.tables import flatten_settings, format_peak, settings_by_group

SETTINGS_TITLE = "Settings that differ"
LIMITS_TITLE = "Limits"
FIRING_TITLE = "Links: when they fired"
FIGURES_TITLE = "Figures of the cascade"
LOG_LINES_TITLE = "Log lines"
REQUESTS_TITLE = "Users' requests"

FIELDS_OF_JUDGING = ("expected.", "hypothesis_links", "recovery_s_min", "stop_early")
"""These fields say how a run is judged and when it ends. They change nothing on the platform."""

_IGNORED_SETTINGS = ("started_utc", "command", "title", "hypothesis", "adaptable")
"""These settings only describe a run, or the origin of its values. Nested ones with such a name,
such as a shipper's command, are compared."""

_DUPLICATE_SETTINGS = ("settings.workload.", "run.seed")
"""Settings that begin like this repeat the experiment's."""

_FITTED_SETTINGS_PREFIXES = ("settings.calibrated_values.", "settings.corrections.")


def build_diff_tables(first: AlignedRun, second: AlignedRun) -> list[DiffTable]:
    """Return all tables that have rows."""
    settings = [row for row in _pair_cells(_setting_cells, first, second) if _is_changed(row)]
    requests = _pair_cells(_request_cells, first, second)
    measured_requests = [row for row in requests if (row.first, row.second) != ("-", "-")]

    tables = [
        compare_machines(first, second),
        DiffTable(SETTINGS_TITLE, settings),
        DiffTable("Verdict", _pair_cells(_verdict_cells, first, second)),
        DiffTable(LIMITS_TITLE, _pair_cells(_limit_cells, first, second, missing="not set")),
        compare_failovers(first, second),
        *_link_tables(first, second),
        DiffTable(FIGURES_TITLE, _pair_cells(_incident_figure_cells, first, second)),
        DiffTable(LOG_LINES_TITLE, _pair_cells(_log_count_cells, first, second)),
        DiffTable(REQUESTS_TITLE, measured_requests),
    ]
    return [table for table in tables if table.rows]


def changed_settings(first: AlignedRun, second: AlignedRun) -> list[DiffRow]:
    """Return the fields of the experiment that the user changed, and that can change a result."""
    chosen_by_lab = _fields_chosen_by_lab(first) & _fields_chosen_by_lab(second)

    rows = []
    for row in _pair_cells(_setting_cells, first, second):
        group, _, name = row.what.partition(".")
        is_description = name == "name" or name.startswith(FIELDS_OF_JUDGING)
        is_users_choice = group == "experiment" and not is_description and name not in chosen_by_lab
        if is_users_choice and _is_changed(row):
            rows.append(row._replace(what=name))
    return rows


def _fields_chosen_by_lab(run: AlignedRun) -> set[str]:
    """Return the fields of the experiment that the lab fitted to the machine."""
    fields = set()
    for path in _setting_cells(run):
        for prefix in _FITTED_SETTINGS_PREFIXES:
            if path.startswith(prefix):
                fields.add(path.removeprefix(prefix))
    return fields


def _pair_cells(
    cells_of: Callable[[AlignedRun], Mapping[str, str]],
    first: AlignedRun,
    second: AlignedRun,
    missing: str = MISSING,
) -> list[DiffRow]:
    """Return a row for each title that either run has."""
    return pair_cells(cells_of(first), cells_of(second), missing)


def _is_changed(setting: DiffRow) -> bool:
    """Return whether a setting differs. A field that an older run lacks counts as its default."""
    cells = {setting.first, setting.second}
    return setting.differs and cells != {MISSING, _default_cells().get(setting.what)}


@cache
def _default_cells() -> dict[str, str]:
    """Return the default of each field of an experiment, as a stored run would show it."""
    defaults = {
        name: field.get_default(call_default_factory=True)
        for name, field in Experiment.model_fields.items()
        if not field.is_required()
    }
    return dict(flatten_settings(to_jsonable_python(defaults), prefix="experiment."))


def _setting_cells(run: AlignedRun) -> dict[str, str]:
    cells = {}
    for group, settings in settings_by_group(run.history):
        for name, value in settings:
            path = f"{group}.{name}"
            if name not in _IGNORED_SETTINGS and not path.startswith(_DUPLICATE_SETTINGS):
                cells[path] = value

    for fact in FACT_TITLES:  # The machines have their own table.
        cells.pop(f"host.{fact}", None)
    return cells


def _verdict_cells(run: AlignedRun) -> dict[str, str]:
    is_metastable = run.verdict.metastable.verdict
    calmed_down = "unknown"
    if is_metastable is not None:
        calmed_down = "no" if is_metastable else "yes"

    as_expected = "yes" if run.verdict.as_expected else "no"
    return {"verdict": run.verdict.verdict, "as expected": as_expected, "calmed down": calmed_down}


def _limit_cells(run: AlignedRun) -> dict[str, str]:
    return {limit.name: limit.summary for limit in run.verdict.limits}


def _incident_figure_cells(run: AlignedRun) -> dict[str, str]:
    cells = {}
    for figure in INCIDENT_FIGURES_WITH_LATENCIES:
        cells[figure.title] = number(figure.of(run.verdict), figure.unit)

    figures = KeyFigures.from_verdict(run.verdict)
    if figures.vault_outage_s is not None:
        cells["Vault's outage"] = f"{figures.vault_outage_s:.0f}{NBSP}s"
    if figures.requests:
        failed = f"{figures.requests_failed:,} of {figures.requests:,}"
        cells["users' requests that failed"] = failed
    if figures.deploys:
        cells["deploys that failed"] = f"{figures.deploys_failed:,} of {figures.deploys:,}"
    return cells


def _log_count_cells(run: AlignedRun) -> dict[str, str]:
    logs = run.verdict.logs
    if not logs:
        return {}
    fates = COUNT_FIELDS["accounting"]
    return {fate.replace("_", " "): f"{getattr(logs, fate):,}" for fate in fates}


def _request_cells(run: AlignedRun) -> dict[str, str]:
    users_by_phase = run.verdict.requests.users if run.verdict.requests else {}

    cells = {}
    for phase, when in PHASES.items():
        users = users_by_phase.get(phase)
        cells[f"failed {when}"] = f"{users.failed:,} of {users.n:,}" if users else "-"
        cells[f"p99 {when}"] = number(users.latency_ms_p99, "answer ms") if users else "-"
    return cells


def _link_tables(first: AlignedRun, second: AlignedRun) -> list[DiffTable]:
    """Compare when each link fired, how high its measure rose, and when it recovered."""
    titles = link_titles([first.verdict, second.verdict])
    firings = []
    peaks = []
    recoveries = []
    for link_a in first.verdict.links:
        link_b = second.verdict.link(link_a.link)
        title = f"{link_a.link:>2} {titles[link_a.link]}"

        a_s = first.to_common_clock(link_a.fired_at_s)
        b_s = second.to_common_clock(link_b.fired_at_s)
        firings.append(_time_row(title, a_s, b_s, link_a.status, link_b.status))

        if link_a.peak is not None or link_b.peak is not None:
            peaks.append(_peak_row(title, link_a, link_b))

        if "fired" in (link_a.status, link_b.status):
            a_s = first.to_common_clock(link_a.recovered_at_s)
            b_s = second.to_common_clock(link_b.recovered_at_s)
            without_times = (_no_recovery_cell(link_a), _no_recovery_cell(link_b))
            recoveries.append(_time_row(title, a_s, b_s, *without_times))

    return [
        DiffTable(FIRING_TITLE, firings, "B less A"),
        DiffTable("Links: peak", peaks, "B over A"),
        DiffTable("Links: back in the steady range", recoveries, "B less A"),
    ]


def _time_row(
    title: str, a_s: float | None, b_s: float | None, a_fallback: str, b_fallback: str
) -> DiffRow:
    """Compare two times. A run without a time gets its fallback text."""
    a_cell = a_fallback if a_s is None else f"{a_s:+.1f} s"
    b_cell = b_fallback if b_s is None else f"{b_s:+.1f} s"
    change = "" if a_s is None or b_s is None else f"{b_s - a_s:+.1f} s"
    return DiffRow(title, a_cell, b_cell, change)


def _no_recovery_cell(result: LinkResult) -> str:
    return "not before the run ended" if result.status == "fired" else "-"


def _peak_row(title: str, link_a: LinkResult, link_b: LinkResult) -> DiffRow:
    # Link 5 counts stale members if simulated ones came, and otherwise measures the real churn.
    if link_a.unit != link_b.unit:
        return DiffRow(title, link_a.reason, link_b.reason, "different measures")

    ratio = f"x {link_b.peak / link_a.peak:.2g}" if link_a.peak and link_b.peak else ""
    return DiffRow(title, _peak_cell(link_a), _peak_cell(link_b), ratio)


def _peak_cell(result: LinkResult) -> str:
    stayed_steady = result.steady is not None and (result.peak or 0) <= result.steady.high
    if result.status == "fired" and stayed_steady:
        # The link fired on another condition than its measure, so the peak would explain nothing.
        return result.reason
    return format_peak(result)

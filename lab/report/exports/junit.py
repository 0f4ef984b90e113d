"""Exports JUnit XML for build servers, with a test case for each link, limit and requirement of the run."""

import re
import xml.etree.ElementTree as ET  # conventional name; only used for writing
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.judge import hypothesis_links
from lab.checkers.limits import LimitResult
from lab.checkers.order import out_of_order_reasons
from lab.checkers.result import LinkResult
from lab.checkers.shippers import ShipperResult
from lab.checkers.verdict import Verdict
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.run.sentence import summarize_run

Outcome = Literal["passed", "failure", "error", "skipped"]


@dataclass(frozen=True, slots=True)
class JunitCase:
    """Describes one test case. Its outcome is `error` if the result is unknown, `skipped` if it was not checked."""

    name: str
    outcome: Outcome
    message: str
    time_s: float = 0.0


def export_junit(run: StoredRun) -> ExportedFiles:
    """Return `junit.xml`, which is valid against the schema of Jenkins' xunit plugin (junit-10.xsd)."""
    started = run.started.replace(tzinfo=None).isoformat(timespec="seconds")
    times = {"time": _format_seconds(run.history.end_s), "timestamp": started}
    return {
        "junit.xml": render_junit_xml(
            run.verdict.experiment, build_test_cases(run), _suite_properties(run), summarize_run(run.history, run.verdict), times
        )
    }


def render_junit_xml(
    suite_name: str, cases: Sequence[JunitCase], facts: Mapping[str, str], summary: str, times: Mapping[str, str]
) -> bytes:
    """Return a JUnit file with one test suite.

    Args:
        suite_name: name of the suite, without the prefix `cascade-lab.`.
        cases: the test cases.
        facts: its properties.
        summary: its output.
        times: its `time` in seconds, and `timestamp`.
    """
    counts = {outcome: str(sum(case.outcome == outcome for case in cases)) for outcome in ("failure", "error", "skipped")}
    totals = {"tests": str(len(cases)), "failures": counts["failure"], "errors": counts["error"], "time": times["time"]}
    name = f"cascade-lab.{suite_name}"
    root = ET.Element("testsuites", {"name": "cascade-lab", **totals})
    suite = ET.SubElement(root, "testsuite", {"name": name, **totals, "skipped": counts["skipped"], **times})
    properties = ET.SubElement(suite, "properties")
    for key, value in facts.items():
        ET.SubElement(properties, "property", {"name": key, "value": value})
    for case, case_name in zip(cases, _unique_names(cases), strict=True):
        element = ET.SubElement(suite, "testcase", {"classname": name, "name": case_name, "time": _format_seconds(case.time_s)})
        if case.outcome == "passed":
            ET.SubElement(element, "system-out").text = case.message
        else:  # Some build servers show the attribute, but GitLab shows only the text.
            ET.SubElement(element, case.outcome, {"message": case.message}).text = case.message
    ET.SubElement(suite, "system-out").text = summary
    for part in root.iter():
        part.text = part.text and _strip_invalid_xml_characters(part.text)
        part.attrib.update({name: _strip_invalid_xml_characters(value) for name, value in part.items()})
    ET.indent(root)
    return bytes(ET.tostring(root, encoding="utf-8", xml_declaration=True)) + b"\n"


def _unique_names(cases: Sequence[JunitCase]) -> list[str]:
    """Return the name of each case, with a number if it is repeated, because GitLab keeps only the first case of a name."""
    names: list[str] = []
    for case in cases:
        name = _strip_invalid_xml_characters(case.name)
        candidate, number = name, 1
        while candidate in names:
            number += 1
            candidate = f"{name} ({number})"
        names.append(candidate)
    return names


def build_test_cases(run: StoredRun) -> list[JunitCase]:
    """Return the test cases of the links, the limits and the run itself."""
    verdict = run.verdict
    reasons = "; ".join(verdict.reasons)
    outcome: Outcome = "passed" if verdict.as_expected else "error" if verdict.is_inconclusive else "failure"
    answer = f"verdict {verdict.verdict}, expected {verdict.expected.verdict}"
    quiet = (
        [result.link for result in hypothesis_links(verdict.links, run.history.experiment)] if verdict.expected.verdict == "held" else []
    )
    return [
        *(_link_case(result, verdict.expected.links, quiet) for result in verdict.links),
        *(_limit_case(result) for result in verdict.limits),
        _link_order_case(verdict),
        _log_accounting_case(run),
        *(_shipper_case(result) for result in verdict.shippers),
        JunitCase("the run is as expected", outcome, f"{answer}: {reasons}"),
    ]


def _link_case(result: LinkResult, must_fire: list[int], must_stay_quiet: list[int]) -> JunitCase:
    """Return a link's test case. A link that is in neither list always passes."""
    wanted = "fired" if result.link in must_fire else "quiet" if result.link in must_stay_quiet else None
    name = f"link {result.link} {result.title}" + {"fired": ": fires", "quiet": ": stays quiet", None: ""}[wanted]
    message = f"{result.status}: {result.reason}"
    if result.status not in {"fired", "quiet"}:
        return JunitCase(name, "error" if wanted and result.status == "unknown" else "skipped", message)
    return JunitCase(name, "passed" if wanted in {None, result.status} else "failure", message, result.fired_at_s or 0.0)


def _limit_case(result: LimitResult) -> JunitCase:
    outcomes: dict[str, Outcome] = {"kept": "passed", "broken": "failure", "unknown": "error"}
    return JunitCase(f"limit {result.name}", outcomes[result.status], result.reason)


def _link_order_case(verdict: Verdict) -> JunitCase:
    """Fail only for the order of the expected links, as the verdict does."""
    name = "links fire in order of cause"
    if wrong := out_of_order_reasons([result for result in verdict.links if result.link in verdict.expected.links]):
        return JunitCase(name, "failure", "; ".join(wrong))
    if others := verdict.evidence.out_of_order:
        return JunitCase(name, "skipped", f"the experiment expects no order of these links: {'; '.join(others)}")
    return JunitCase(name, "passed", "each after one of its causes")


def _log_accounting_case(run: StoredRun) -> JunitCase:
    name = "every log line is accounted for"
    logs = run.verdict.logs
    if logs is None:
        return JunitCase(name, "skipped", "the log lines were not counted")
    counts = (
        f"{logs.written:,} written, {logs.delivered:,} delivered, {logs.backlog:,} in a backlog, {logs.gone_with_pod:,} gone with a pod"
    )
    dropped = f", {logs.dropped:,} dropped by a shipper" if logs.dropped else ""
    return JunitCase(name, "failure" if logs.unaccounted else "passed", f"{counts}{dropped}, {logs.unaccounted:,} unaccounted")


def _shipper_case(result: ShipperResult) -> JunitCase:
    """Report a shipper's counts. Only a limit on `shipper_lost_lines` fails a run, so a case with missing lines is skipped, not passed."""
    counts = f"{result.lost:,} of {result.written:,} lost, {result.duplicates:,} duplicated, {result.backlog:,} never arrived"
    return JunitCase(f"the lines of the shipper {result.shipper} are counted", "skipped" if result.missing else "passed", counts)


def _suite_properties(run: StoredRun) -> dict[str, str]:
    header = run.history.header
    versions = {f"version.{name}": str(value) for name, value in (header.get("versions") or {}).items()}
    git = header.get("git") or {}
    facts = {"run": run.name, "world": run.world, "seed": str(run.experiment.get("seed", "")), "commit": str(git.get("commit", "unknown"))}
    facts |= {f"lost_lines.{result.shipper}": str(result.lost) for result in run.verdict.shippers}
    if radius := run.verdict.evidence.blast_radius:
        facts |= {name: str(value) for name, value in radius.model_dump(exclude={"clusters"}, exclude_none=True).items()}
    return {**facts, "status": run.verdict.status, "verdict": run.verdict.verdict, **versions}


def _format_seconds(seconds: float) -> str:
    return f"{seconds:.3f}"


def _strip_invalid_xml_characters(text: str) -> str:
    """Remove the characters that XML 1.0 does not allow: most control characters, and halves of surrogate pairs."""
    return re.sub(r"[^\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]", "", text)

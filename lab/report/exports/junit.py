"""Exports a run as JUnit XML, so that a build server can show its result.

The file has one test suite, with a test case for each link, limit and shipper, and a few for the
run as a whole. Other results of the lab build their own cases, and use `render_junit_xml`.
"""

import xml.etree.ElementTree as ET  # conventional name; only used for writing
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from lab.checkers.judge import hypothesis_links
from lab.checkers.limits import LimitResult
from lab.checkers.order import out_of_order_reasons
from lab.checkers.result import LinkResult
from lab.checkers.shippers import ShipperResult
from lab.checkers.verdict import Verdict
from lab.core.formatting import strip_invalid_xml_characters
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.run.sentence import summarize_run

Outcome = Literal["passed", "failure", "error", "skipped"]
"""A case is an `error` if its result is unknown, and `skipped` if it was not checked."""

_OUTCOMES_BY_LIMIT_STATUS: dict[str, Outcome] = {
    "kept": "passed",
    "broken": "failure",
    "unknown": "error",
}


@dataclass(frozen=True, slots=True)
class JunitCase:
    """Describes one test case."""

    name: str
    outcome: Outcome
    message: str
    time_s: float = 0.0


def export_junit(run: StoredRun) -> ExportedFiles:
    """Return `junit.xml`, which is valid against junit-10.xsd of Jenkins' xunit plugin."""
    started = run.started.replace(tzinfo=None).isoformat(timespec="seconds")
    xml = render_junit_xml(
        suite_name=run.verdict.experiment,
        cases=build_test_cases(run),
        facts=_suite_properties(run),
        summary=summarize_run(run.history, run.verdict),
        times={"time": _format_seconds(run.history.end_s), "timestamp": started},
    )
    return {"junit.xml": xml}


def render_junit_xml(
    suite_name: str,
    cases: Sequence[JunitCase],
    facts: Mapping[str, str],
    summary: str,
    times: Mapping[str, str],
) -> bytes:
    """Return a JUnit file with one test suite.

    Args:
        suite_name: the name of the suite, without the prefix `cascade-lab.`.
        cases: the test cases.
        facts: the suite's properties.
        summary: the suite's output.
        times: the suite's `time` in seconds, and its `timestamp`.
    """
    counts = Counter(case.outcome for case in cases)
    totals = {
        "tests": str(len(cases)),
        "failures": str(counts["failure"]),
        "errors": str(counts["error"]),
        "time": times["time"],
    }
    full_name = f"cascade-lab.{suite_name}"
    root = ET.Element("testsuites", {"name": "cascade-lab", **totals})
    attributes = {"name": full_name, **totals, "skipped": str(counts["skipped"]), **times}
    suite = ET.SubElement(root, "testsuite", attributes)

    properties = ET.SubElement(suite, "properties")
    for name, value in facts.items():
        ET.SubElement(properties, "property", {"name": name, "value": value})
    for case, name in zip(cases, _unique_names(cases), strict=True):
        suite.append(_case_element(case, name, full_name))
    ET.SubElement(suite, "system-out").text = summary

    _strip_invalid_characters_from_tree(root)
    ET.indent(root)
    return bytes(ET.tostring(root, encoding="utf-8", xml_declaration=True)) + b"\n"


def _case_element(case: JunitCase, name: str, suite_name: str) -> ET.Element:
    attributes = {"classname": suite_name, "name": name, "time": _format_seconds(case.time_s)}
    element = ET.Element("testcase", attributes)
    if case.outcome == "passed":
        ET.SubElement(element, "system-out").text = case.message
    else:
        # Some build servers show the attribute, but GitLab shows only the text.
        ET.SubElement(element, case.outcome, {"message": case.message}).text = case.message
    return element


def _unique_names(cases: Sequence[JunitCase]) -> list[str]:
    """Number the names that are repeated, because GitLab keeps only the first case of a name."""
    names: list[str] = []
    for case in cases:
        name = strip_invalid_xml_characters(case.name)
        candidate = name
        number = 1
        while candidate in names:
            number += 1
            candidate = f"{name} ({number})"
        names.append(candidate)
    return names


def _strip_invalid_characters_from_tree(root: ET.Element) -> None:
    for element in root.iter():
        if element.text:
            element.text = strip_invalid_xml_characters(element.text)
        for name, value in list(element.items()):
            element.set(name, strip_invalid_xml_characters(value))


def _format_seconds(seconds: float) -> str:
    return f"{seconds:.3f}"


def build_test_cases(run: StoredRun) -> list[JunitCase]:
    """Return the test cases of the links, the limits, the log lines and the run itself."""
    verdict = run.verdict
    must_stay_quiet = []
    if verdict.expected.verdict == "held":
        hypothesis = hypothesis_links(verdict.links, run.history.experiment)
        must_stay_quiet = [result.link for result in hypothesis]

    cases = [_link_case(link, verdict.expected.links, must_stay_quiet) for link in verdict.links]
    cases += [_limit_case(limit) for limit in verdict.limits]
    cases += [_link_order_case(verdict), _log_accounting_case(verdict)]
    cases += [_shipper_case(shipper) for shipper in verdict.shippers]
    return [*cases, _verdict_case(verdict)]


def _link_case(result: LinkResult, must_fire: list[int], must_stay_quiet: list[int]) -> JunitCase:
    """Return a link's test case. A link that is in neither list cannot fail."""
    name = f"link {result.link} {result.title}"
    expected_status = None
    if result.link in must_fire:
        expected_status = "fired"
        name += ": fires"
    elif result.link in must_stay_quiet:
        expected_status = "quiet"
        name += ": stays quiet"

    message = f"{result.status}: {result.reason}"
    if expected_status and result.status == "unknown":
        return JunitCase(name, "error", message)
    if result.status not in {"fired", "quiet"}:
        return JunitCase(name, "skipped", message)

    outcome: Outcome = "passed" if expected_status in {None, result.status} else "failure"
    return JunitCase(name, outcome, message, result.fired_at_s or 0.0)


def _limit_case(limit: LimitResult) -> JunitCase:
    return JunitCase(f"limit {limit.name}", _OUTCOMES_BY_LIMIT_STATUS[limit.status], limit.reason)


def _link_order_case(verdict: Verdict) -> JunitCase:
    """Fail only for the order of the expected links, as the verdict does."""
    name = "links fire in order of cause"

    expected_links = [result for result in verdict.links if result.link in verdict.expected.links]
    violations = out_of_order_reasons(expected_links)
    if violations:
        return JunitCase(name, "failure", "; ".join(violations))

    if verdict.evidence.out_of_order:
        reasons = "; ".join(verdict.evidence.out_of_order)
        message = f"the experiment expects no order of these links: {reasons}"
        return JunitCase(name, "skipped", message)
    return JunitCase(name, "passed", "each after one of its causes")


def _log_accounting_case(verdict: Verdict) -> JunitCase:
    name = "every log line is accounted for"
    logs = verdict.logs
    if logs is None:
        return JunitCase(name, "skipped", "the log lines were not counted")

    message = (
        f"{logs.written:,} written, {logs.delivered:,} delivered, "
        f"{logs.backlog:,} in a backlog, {logs.gone_with_pod:,} gone with a pod"
    )
    if logs.dropped:
        message += f", {logs.dropped:,} dropped by a shipper"
    message += f", {logs.unaccounted:,} unaccounted"
    return JunitCase(name, "failure" if logs.unaccounted else "passed", message)


def _shipper_case(result: ShipperResult) -> JunitCase:
    name = f"the lines of the shipper {result.shipper} are counted"
    message = (
        f"{result.lost:,} of {result.written:,} lost, "
        f"{result.duplicates:,} duplicated, {result.backlog:,} never arrived"
    )
    # Only a limit on `shipper_lost_lines` fails a run, but missing lines must not look like a pass.
    return JunitCase(name, "skipped" if result.missing else "passed", message)


def _verdict_case(verdict: Verdict) -> JunitCase:
    name = "the run is as expected"
    reasons = "; ".join(verdict.reasons)
    message = f"verdict {verdict.verdict}, expected {verdict.expected.verdict}: {reasons}"

    if verdict.as_expected:
        return JunitCase(name, "passed", message)
    return JunitCase(name, "error" if verdict.is_inconclusive else "failure", message)


def _suite_properties(run: StoredRun) -> dict[str, str]:
    verdict = run.verdict
    git = run.history.header.get("git") or {}
    versions = run.history.header.get("versions") or {}

    facts = {
        "run": run.name,
        "world": run.world,
        "seed": run.experiment.get("seed", ""),
        "commit": git.get("commit", "unknown"),
    }
    facts |= {f"lost_lines.{result.shipper}": result.lost for result in verdict.shippers}
    if verdict.evidence.blast_radius:
        facts |= verdict.evidence.blast_radius.model_dump(exclude={"clusters"}, exclude_none=True)
    facts |= {"status": verdict.status, "verdict": verdict.verdict}
    facts |= {f"version.{program}": version for program, version in versions.items()}
    return {name: str(value) for name, value in facts.items()}

"""What was not measured never passes: a probe that is missing or has crashed, and a check that has crashed."""

import re
from dataclasses import replace

import numpy as np
import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.doubts.table import DOUBTS, Doubt
from lab.checkers.judge import judge
from lab.checkers.links.table import LINKS
from lab.core.paths import project
from lab.core.reasons import ReasonCode, reason_fields
from lab.core.series import SERIES
from lab.faults.table import FAULTS, OPERATOR_ACTIONS
from lab.history.history import Event
from tests.support.histories import baseline, cascade
from tests.support.recordings import recorded, renumbered, with_experiment

SEED = 20190115


def without_probes(history, names, *, recorded_as):
    """Remove the samples of these probes. The history lists them as `started`, or as `absent`, or is of a format without such a list."""
    events = [event for event in history.events if event.get("probe") not in names]
    ran = {event["probe"] for event in history.events_of("sample") if "probe" in event.fields}
    if recorded_as != "unlisted":
        events.insert(
            1,
            Event(
                0,
                0.0,
                "probes",
                None,
                {"names": sorted(ran if recorded_as == "started" else ran - set(names))},
            ),
        )
    return renumbered(events)


@pytest.mark.slow
@pytest.mark.parametrize("run", ["quota-fix", "ordinary-day"])
def test_removing_any_probe_that_the_hypothesis_needs_never_leaves_held(run):
    history, rng = recorded(run), np.random.default_rng([SEED, len(run)])
    assert judge(without_probes(history, [], recorded_as="started"), None).as_expected
    ran = sorted(
        {event["probe"] for event in history.events_of("sample") if "probe" in event.fields}
    )
    sources = {name for link in history.experiment.hypothesis_links for name in LINKS[link].sources}
    needed = [probe for probe in ran if any(probe in SERIES[name].probes for name in sources)]
    assert len(needed) >= 10
    for probe in needed:
        removed, recorded_as = (
            [probe, *rng.choice(ran, rng.integers(2))],
            rng.choice(["started", "unlisted"]),
        )
        verdict = judge(without_probes(history, removed, recorded_as=recorded_as), None)
        assert (verdict.verdict, exit_code_of(verdict)) == ("unknown", 3), (removed, recorded_as)


@pytest.mark.slow
@pytest.mark.parametrize("recorded_as", ["started", "absent", "unlisted"])
def test_a_stored_fix_without_vaults_samples_is_unknown(recorded_as):
    verdict = judge(
        without_probes(recorded("quota-fix"), ["vault", "vault_login"], recorded_as=recorded_as),
        None,
    )
    assert exit_code_of(verdict) == 3
    assert any(reason.startswith("link 7 (Vault down)") for reason in verdict.reasons)


@pytest.mark.slow
def test_a_probe_that_the_hypothesis_does_not_need_may_be_missing():
    history = with_experiment(recorded("ordinary-day"), hypothesis_links=[3, 4])
    assert judge(without_probes(history, ["vault"], recorded_as="started"), None).as_expected


@pytest.mark.parametrize(("story", "answer"), [(baseline, "unknown"), (cascade, "deviated")])
def test_a_probe_that_raised_an_error_is_a_doubt_with_its_cause(story, answer):
    crash = reason_fields("the probe raised KeyError: 'Stats'", ReasonCode.PROBE_FAILED)
    verdict = (
        story()
        .add(100, "sample", series="mine", target="", value=None, probe="mine", **crash)
        .verdict()
    )
    assert (verdict.verdict, exit_code_of(verdict)) == (answer, 3)
    assert verdict.reasons[0] == "the probe mine crashed: the probe raised KeyError: 'Stats'"


def divide_by_zero(*_):
    return 1 / 0


@pytest.mark.parametrize(("story", "answer"), [(baseline, "unknown"), (cascade, "deviated")])
@pytest.mark.parametrize("part", ["link", "link 10", "doubt", "warning", "figure"])
def test_crashes_of_checks_rule_out_a_pass_but_excuse_no_failure(story, answer, part, monkeypatch):
    if part == "link":
        monkeypatch.setitem(LINKS, 5, replace(LINKS[5], check=divide_by_zero))
    else:
        target, replacement = {
            "link 10": ("links.metastable.check", divide_by_zero),
            "doubt": ("doubts.apply.DOUBTS", (*DOUBTS, Doubt(divide_by_zero))),
            "warning": ("judge.WARNINGS", (divide_by_zero,)),
            "figure": ("judge.compute_claims", divide_by_zero),
        }[part]
        monkeypatch.setattr(f"lab.checkers.{target}", replacement)
    verdict = judge(story().history(), None)
    assert (verdict.verdict, verdict.doubts[0].name) == (answer, "crashed-check")
    assert exit_code_of(verdict) == 3
    assert "crashed: ZeroDivisionError: division by zero" in verdict.reasons[0]
    assert verdict.link(3).status in ("fired", "quiet")


def test_the_checkers_know_no_fault_by_name_and_read_no_raw_experiment():
    names = "|".join(map(re.escape, [*FAULTS, *OPERATOR_ACTIONS]))
    pattern = re.compile(
        rf"\b({names})\b|\[\"experiment\"\]|lab\.faults\.(?!effects|table|operator_action|fault\b)"
    )
    found = [
        (file.name, match[0])
        for file in (project() / "lab/checkers").rglob("*.py")
        for match in pattern.finditer(file.read_text())
    ]
    assert found == []

"""Tests the defaults that a short experiment file relies on."""

from xml.etree import ElementTree as ET

import pytest

from lab.core.errors import Refused
from lab.experiments.dump import yaml_with_defaults
from lab.experiments.load import ExperimentSource, load_experiment
from lab.report.exports.junit import export_junit
from lab.report.exports.stored import StoredRun
from tests.support import histories

SHORT = ExperimentSource(
    "short",
    "{name: short, title: t, hypothesis: h, outage_s: 30, faults: [{fault: pause-broker}], expected: {verdict: held}}",
)


def judged_as_short(story):
    experiment = load_experiment(SHORT)
    return (
        story.with_platform()
        .asking(
            hypothesis_links=experiment.hypothesis_links, expected=experiment.expected.model_dump()
        )
        .judged()
    )


def outage_alone():
    return histories.baseline().during("kafka_answer_ms", "broker", (50, 80), None, 3)


def test_its_own_outage_does_not_count_against_a_file_that_expects_held():
    history, verdict = judged_as_short(outage_alone())
    assert (verdict.link(0).status, verdict.verdict, verdict.as_expected) == ("fired", "held", True)
    assert (
        ET.fromstring(export_junit(StoredRun("x", history, verdict))["junit.xml"]).get("failures")
        == "0"
    )


def test_lost_nodes_still_count_against_it():
    history, verdict = judged_as_short(histories.contained())
    assert (verdict.link(3).status, verdict.verdict, verdict.as_expected) == (
        "fired",
        "deviated",
        False,
    )
    failed = ET.fromstring(export_junit(StoredRun("x", history, verdict))["junit.xml"]).findall(
        ".//testcase[failure]"
    )
    assert "link 3 Nodes NotReady: stays quiet" in [case.get("name") for case in failed]


def test_a_stored_run_that_names_no_links_is_judged_by_all():
    assert (
        outage_alone()
        .asking(faults=[{"fault": "pause-broker", "inject_at_s": 5, "heal_at_s": 35}])
        .verdict()
        .verdict
        != "held"
    )


@pytest.mark.parametrize(
    ("overrides", "links"),
    [
        ([], [2, 3, 4, 5, 6, 7, 8, 9, 10]),
        (["faults=[{fault: stress-node}]"], [0, 1, 3, 4, 5, 6, 7, 8, 9, 10]),
        (["workload.consul_and_vault=false"], [2, 3, 4, 10]),
        (["hypothesis_links=[0]"], [0]),
        (["expected.verdict=deviated"], []),
        (["faults=[]"], []),
    ],
)
def test_the_default_hypothesis_leaves_out_only_the_links_of_its_own_faults(overrides, links):
    experiment = load_experiment(SHORT, overrides)
    assert experiment.hypothesis_links == links
    assert load_experiment(ExperimentSource("again", yaml_with_defaults(experiment))) == experiment


@pytest.mark.parametrize(
    ("overrides", "heal_at_s"),
    [([], 30), (["outage_s=2m", "faults.0.inject_at_s=50"], 120), (["faults.0.heal_at_s=20"], 20)],
)
def test_a_fault_without_an_end_ends_with_the_outage(overrides, heal_at_s):
    assert load_experiment(SHORT, overrides).faults[0].heal_at_s == heal_at_s


@pytest.mark.parametrize("override", ["outage_s=0", "faults.0.inject_at_s=50"])
def test_a_fault_after_the_outage_is_refused_without_naming_a_value_that_nobody_wrote(override):
    with pytest.raises(Refused, match="must be before outage_s") as caught:
        load_experiment(SHORT, [override])
    assert "heal_at_s" not in str(caught.value)


def test_an_override_that_ends_the_time_lapse_gives_advice_that_works():
    (notice,) = load_experiment("cascade", ["outage_s=2m"]).notices
    kept = load_experiment("cascade", ["outage_s=2m", notice.partition("--set ")[2]])
    assert (kept.time_lapse.backlog_s, kept.notices) == (
        load_experiment("cascade").workload.backlog_s,
        (),
    )
    assert "--set" not in load_experiment("cascade", ["outage_s=5"]).notices[0]
    assert (
        load_experiment("cascade", ["workload.backlog_s=0"]).notices
        == load_experiment(SHORT, ["outage_s=2m"]).notices
        == ()
    )

"""Tests the upgrade of histories of format 1, and that nothing is derived in format 2."""

import pytest

from lab.experiments.load import load_experiment
from lab.history.history import HISTORY_FILE, Event, History
from lab.history.tail import HistoryTail
from lab.report.folder import name_run, read_header
from tests.support import histories

CASCADE = load_experiment("cascade", ["hypothesis_links=[3, 4, 6]"]).model_dump(mode="json")
WHOLE_PLATFORM = [3, 4, 5, 6, 7, 8, 9, 10]
EXPECT_HELD = "--set expected.verdict=held --set 'expected.links=[]'"


def history_of(options: str, **header) -> History:
    fields = {"experiment": CASCADE, "command": f"lab run cascade {options}", **header}
    return History([Event(0, 0.0, "run", None, fields)])


@pytest.mark.parametrize(
    ("options", "fixes", "links"),
    [
        ("--fix rsyslog --fix 'my fixes/a'", ["rsyslog", "my fixes/a"], WHOLE_PLATFORM),
        ("--set 'hypothesis_links=[3,4,6]' --fix rsyslog", ["rsyslog"], [3, 4, 6]),
        (f"--set kafka.quota=true {EXPECT_HELD}", [], [3, 4, 6]),
        (f"{EXPECT_HELD} --set kafka.quota=true", [], [3, 4, 6]),
        ("--set 'title=a --fix b'", [], [3, 4, 6]),
        ("--set 'title=unclosed", [], [3, 4, 6]),
    ],
)
def test_only_the_option_fix_makes_a_run_of_format_1_the_test_of_a_fix(options, fixes, links):
    history = history_of(options, format=1)
    assert (history.header["fixes"], history.experiment.hypothesis_links) == (fixes, links)


def test_the_command_of_format_2_is_only_text():
    history = history_of("--fix rsyslog", format=2, fixes=["mine/quota"])
    assert history.experiment.hypothesis_links == [3, 4, 6]
    assert name_run(history.header.fields) == "cascade with quota"


def with_remedy() -> histories.Story:
    remedy = {"remedy": "redeploy-agents", "inject_at_s": 80, "heal_at_s": 200, "verify": False}
    story = histories.contained().asking(remedies=[remedy])
    changes = {"open": 130, "injected": 131, "witnessed": 132, "healed": 250, "closed": 251}
    for change, at_s in changes.items():
        story.add(at_s, "fault", fault="redeploy-agents", target="agents", change=change, number=1)
    return story


def test_a_remedy_is_judged_as_a_step_of_the_runbook():
    history, verdict = with_remedy().judged()
    (action,) = verdict.recovery.actions
    assert (action.action, action.step, action.status) == ("new-gossip-key", 0, "effective")
    assert (action.started_at_s, action.settings["verify"]) == (130, False)
    assert [fault.name for fault in history.faults] == ["pause-broker"]
    assert (verdict.verdict, history.events_missing) == ("deviated", 0)


def test_every_reader_gets_the_same_events_and_new_kinds_pass(tmp_path):
    story = histories.Story(with_remedy().events).add(60, "newer_kind", figure=1)
    stored = History([])
    stored.events = [
        Event(seq, at_s, kind, None, fields)
        for seq, (at_s, kind, fields) in enumerate(sorted(story.events, key=lambda one: one[0]))
    ]
    folder = histories.store(stored, tmp_path / "run")
    whole = History.read(folder / HISTORY_FILE)

    growing = History([])
    for event in stored.events:
        growing.extend([event])

    assert whole.events != stored.events
    assert whole.events == growing.events == HistoryTail.for_run(folder).read_new_events()
    assert History(whole.events).events == whole.events
    assert read_header(folder) == whole.header.fields
    assert whole.first_event("newer_kind").fields == {"figure": 1}

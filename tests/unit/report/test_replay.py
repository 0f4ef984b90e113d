"""Tests what the replay of recorded runs shows at each moment, without a browser."""

import html
import json
import re
from functools import cache
from pathlib import Path

import pytest

from lab.checkers.node_losses import NodeLoss, Replacement
from lab.report.folder import read_and_judge
from lab.report.run.board_arrows import LEVELS, recent_arrows
from lab.report.serve.recording import ExperimentRecording
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from tests.support import histories
from tests.support.fakes import FakeClock

RECORDED = Path(__file__).parents[2] / "data" / "recorded"


@cache
def recording(name):
    return ExperimentRecording(*read_and_judge(RECORDED / name))


def frame_at(name, moment_s):
    return recording(name).frame(recording(name).track.axis.origin_s + moment_s)


def text(frame, begin, end):
    part = frame.partition(begin)[2].partition(">")[2].partition(end)[0]
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", part)).split())


def title(frame):
    return re.search(r'<strong(?: class="(\w+)")?>([^<]*)', frame).groups()


def headline(frame):
    return text(frame, 'class="headline"', "</p>")


@pytest.mark.slow
def test_replay_runs_from_just_before_the_fault_to_the_true_end_with_a_mark_for_each_step():
    track = recording("cured").track
    zero_s = track.axis.origin_s
    assert (round(track.axis.begin_s - zero_s), round(track.axis.end_s - zero_s)) == (-70, 533)

    moments_s = {mark.label: round(mark.at_s - zero_s) for mark in track.marks}
    assert len(moments_s) == 13
    assert (moments_s["Kafka returns"], moments_s["3"], moments_s["10"]) == (0, 22, 167)
    assert [round(mark.at_s - zero_s) for mark in track.marks if mark.kind == "action"] == [169]


@pytest.mark.slow
def test_each_link_is_waiting_until_its_mark():
    cured = recording("cured")
    for mark in cured.track.marks:
        if mark.kind == "link":
            assert f'class="waiting" data-link="{mark.label}"' in cured.frame(mark.at_s - 0.01)
            assert f'class="active" data-link="{mark.label}"' in cured.frame(mark.at_s)
        elif mark.kind == "return":
            assert title(cured.frame(mark.at_s)) == ("wait", "Kafka returns")


@pytest.mark.slow
def test_headline_follows_the_incident_to_its_cure():
    assert title(frame_at("cured", -70)) == (None, "Steady state")
    assert title(frame_at("cured", -30)) == ("wait", "Kafka away")
    assert headline(frame_at("cured", 30)).startswith("2 nodes are NotReady.")

    for moment_s in range(82, 200, 13):
        assert title(frame_at("cured", moment_s)) == ("bad", "Gossip poisoned, platform failing")
    assert headline(frame_at("cured", 130)).startswith("Consul lists 1,461 stale simulated members")

    assert title(frame_at("cured", 205)) == ("bad", "Platform failing")
    assert title(frame_at("cured", 500)) == ("wait", "Not recovered yet")
    # The verdict has the recovery 332 s after the action at +169 s.
    assert title(frame_at("cured", 502)) == ("good", "Platform recovered")
    assert "steady since +501 s" in headline(frame_at("cured", 533))


@pytest.mark.slow
def test_a_firing_link_is_not_named_while_its_symptom_is_gone():
    # Links 3 and 7 stay fired through these pauses in their outages.
    assert "Vault is down." in headline(frame_at("cured", 93))
    assert "Vault" not in headline(frame_at("cured", 105))
    assert 'class="easing" data-link="7"' in frame_at("cured", 105)
    assert 'class="easing" data-link="3"' in frame_at("cured", 240)
    assert "was down for" not in frame_at("cured", 105)  # That total is not known yet.


@pytest.mark.slow
def test_a_failed_cure_is_shown_from_its_start_and_ends_with_the_poison():
    assert "action-chip" not in frame_at("failed-cure", 165)
    last = frame_at("failed-cure", 540)
    action = text(last, 'class="action-chip"', "</span>")
    assert action == "Action at +166 s: Redeploy Consul without a new gossip key"
    assert title(last) == ("bad", "Gossip poisoned")


def test_nodes_without_a_backlog_are_labelled_and_named_when_they_fall():
    story = histories.cascade().add(50, "backlog", state="pause", nodes=histories.APP_NODES[1:])
    frame = ExperimentRecording(story.history(), story.verdict()).frame(125)
    boxes = frame.split('<li class="box')[1:]
    labelled = [text(box, 'class="box-name"', "</b>") for box in boxes if "no backlog" in box]
    assert labelled == ["worker2"]
    assert "nodes are NotReady, 1 without a backlog." in frame


def test_arrows_follow_a_pod_through_the_pending_box_and_then_go():
    pods = [Replacement(10, "b", 10), Replacement(10, "b", 50, was_unschedulable=True)]
    loss = NodeLoss("a", 0, False, False, False, [], replacements=pods)

    def routes(now_s):
        arrows = recent_arrows([loss], ["a", "b", "Pending"], now_s)
        return [(arrow.source, arrow.target, arrow.level, arrow.points_left) for arrow in arrows]

    assert routes(9) == routes(81) == []
    assert routes(39) == [("a", "b", 0, False), ("a", "Pending", 1, False)]
    assert routes(50) == [("Pending", "b", 0, True)]


def test_the_oldest_arrows_give_way_when_there_is_no_room():
    pods = [Replacement(at_s, node, at_s) for at_s, node in enumerate("bcdefg")]
    loss = NodeLoss("a", 0, False, False, False, [], replacements=pods)
    arrows = recent_arrows([loss], "abcdefg", 10)
    assert [arrow.target for arrow in arrows] == list("bcdefg"[-LEVELS:])


@pytest.mark.slow
def test_a_frame_depends_only_on_its_moment_and_bad_addresses_are_refused(tmp_path):
    histories.store(histories.cascade().history(), tmp_path / "run")
    histories.store(histories.baseline().stop(0.5).history(), tmp_path / "aborted")
    clock = FakeClock()
    site = ReportSite(RunIndex(tmp_path, clock))

    def frame(moment):
        return json.loads(site.answer(f"/runs/run/replay?frame={moment}").body)["frame"]

    first = frame(30)
    assert frame(1e9) == frame(1e6) != first
    clock.sleep(60)
    assert site.answer("/runs/run/replay?speed=20&at=-1e9").status == 200
    assert site.answer("/runs/aborted/replay").status == 200
    assert frame(30) == first

    for query in ("speed=0", "speed=nan", "speed=fast", "at=inf", "at=soon", "frame=nan"):
        assert b"must be a number" in site.answer(f"/runs/run/replay?{query}").body

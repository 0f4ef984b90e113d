"""Tests the explanations of `lab why`."""

from functools import cache

import pytest

from lab.checkers.judge import judge
from lab.checkers.run_times import RunTimes
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import NBSP
from lab.history.history import Event, History
from lab.report.events import describe_event
from lab.report.folder import read_and_judge
from lab.report.run import chain
from lab.report.run.why import answer_question, cause_chain, explain_link, explanation_lines
from tests.support import histories
from tests.support.histories import END, FLOOD, OUTAGE, PODS, Shape, between, cascade, constant


@cache
def run(name: str) -> tuple[History, Verdict]:
    return getattr(histories, name)().judged()


@pytest.mark.parametrize(
    ("link", "first"),
    [(0, ["kafka_answer_ms"]), (3, ["node"]), (4, ["pod", "node"]), (6, ["agent_read_ms"])],
)
def test_each_link_is_shown_by_an_event_of_its_own_kind(link: int, first: list[str]) -> None:
    assert [
        event.get("series", event.kind)
        for event in explain_link(*run("cascade"), link).path[: len(first)]
    ] == first


@pytest.mark.parametrize(("at_s", "kind"), [(111.9, "node"), (100.0, "kube_event")])
def test_the_loss_of_a_node_is_its_first_trouble_unless_kubernetes_saw_another_well_before(
    at_s: float, kind: str
) -> None:
    story = cascade().add(
        at_s,
        "kube_event",
        object="Node/cascade-lab-worker2",
        reason="SystemOOM",
        message="out of memory",
    )
    assert answer_question(*story.judged(), "worker2").path[0].kind == kind


FROM, AGES = (
    between(140, END, constant(None), constant(20.0)),
    between(140, END, lambda at_s: at_s - 139, constant(0.0)),
)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("link", "series", "target", "shape", "reason", "said"),
    [
        (
            7,
            "vault_health_code",
            "vault-0",
            between(140, END, constant(None), constant(200)),
            "timed out after 5 s",
            "vault-0: no value",
        ),
        (
            7,
            "vault_sealed",
            "vault-1",
            between(140, END, constant(1), constant(0)),
            "",
            "vault_sealed of vault-1: 1",
        ),
        (8, "lb_config_age_s", "balancer", AGES, "", "the load balancer is stale: 16 s"),
        (
            8,
            "lb_backends_live",
            "balancer",
            between(140, END, constant(3), constant(PODS)),
            "",
            "healthy backends of the load balancer: 3",
        ),
        (
            8,
            "lb_answer_ms",
            "balancer",
            FROM,
            "timed out after 10 s",
            "request through the load balancer: no value",
        ),
        (
            9,
            "deploy_ms",
            "canary",
            FROM,
            "failed at token: status 500",
            "canary deploy: no value (failed at token: status 500)",
        ),
    ],
)
def test_the_platforms_links_are_shown_by_what_broke_and_lead_to_a_step(  # one case a row
    link: int, series: str, target: str, shape: Shape, reason: str, said: str
) -> None:
    history, verdict = (
        cascade().with_platform().series(series, target, shape, 2, reason=reason).judged()
    )
    answer = explain_link(history, verdict, link)
    assert verdict.link(link).status == "fired"
    assert said in describe_event(answer.path[0]).replace(NBSP, " ")
    assert answer.path[-1].kind == "step"
    assert ("the first sample that proves it came" in answer.answer) == (
        answer.path[0].at_s > verdict.link(link).fired_at_s + 1
    )


def test_vault_is_traced_through_slow_consul_even_if_gossip_churned_later() -> None:
    story = (
        cascade()
        .with_platform()
        .series("vault_health_code", "vault-0", between(140, END, constant(None), constant(200)), 2)
    )
    history, verdict = story.judged()
    assert verdict.link(6).fired_at_s < verdict.link(5).fired_at_s < verdict.link(7).fired_at_s
    assert verdict.link(7).after == 6
    path = [event.get("series", event.kind) for event in explain_link(history, verdict, 7).path]
    assert (path[:2], path[-1]) == (["vault_health_code", "agent_read_ms"], "step")


def test_every_link_that_fired_leads_to_a_step() -> None:
    history, verdict = run("cascade")
    fired = [result.link for result in verdict.links if result.status == "fired"]
    assert fired == [0, 1, 2, 3, 4, 5, 6, 10]
    for link in fired:
        last = explain_link(history, verdict, link).path[-1]
        assert (last.kind, last["state"]) == ("step", "begin"), link
        assert last.at_s in {OUTAGE, FLOOD}


def test_without_a_log_burst_a_lost_node_leads_to_kafkas_return_via_the_backlog() -> None:
    history = cascade().drop_kind("locust").history()
    verdict = judge(history, None)
    told_of = [
        describe_event(event).replace(NBSP, " ") for event in explain_link(history, verdict, 3).path
    ]
    assert told_of == [
        "node worker2 was lost: Ready became Unknown",
        "time since worker2 renewed its lease: 13 s",
        "backlog of logs on worker2: 255 kB",
        "fault pause-broker on kafka: healed",
        "timeline step release begins",
    ]
    assert [event.kind for event in explain_link(history, verdict, 2).path] == [
        "sample",
        "sample",
        "fault",
        "step",
    ]
    assert (verdict.link(1).evidence["flood_at_s"], verdict.link(2).lag_s) == (FLOOD, 5.18)
    assert ", 5.2 s after the flood of link 1" in explain_link(history, verdict, 2).answer
    assert [
        shade["label"]
        for shade in chain.shaded_periods(
            history, RunTimes.from_history(history), chain.run_time_axis(history, None)
        )
    ] == [
        "Kafka away",
        "Log flood",
    ]


def test_a_link_that_did_not_fire_is_said_to_be_quiet() -> None:
    answer = explain_link(*run("baseline"), 3)
    assert answer.path == ()
    assert answer.answer.startswith("did not fire: all 7 nodes stayed Ready")
    assert explanation_lines(answer, 0) == [
        "link 3, Nodes NotReady: did not fire: all 7 nodes stayed Ready"
    ]


def test_a_node_is_asked_about_by_either_of_its_names() -> None:
    history, verdict = run("cascade")
    assert (
        answer_question(history, verdict, "worker2").path
        == answer_question(history, verdict, "cascade-lab-worker2").path
    )
    assert answer_question(history, verdict, "worker2").path[0].at_s == 112.0


def test_an_event_is_asked_about_by_its_number() -> None:
    history, verdict = run("cascade")
    event = next(each for each in history.events_of("member_change") if each["state"] == "failed")
    assert (
        answer_question(history, verdict, str(event.seq)).path
        == answer_question(history, verdict, f"#{event.seq}").path
    )
    assert answer_question(history, verdict, f"#{event.seq}").path[0] == event


@pytest.mark.parametrize("question", ["9999999", "link99", "nobody"])
def test_unknown_event_link_or_object_is_refused(question: str) -> None:
    with pytest.raises(Refused, match="could not explain"):
        answer_question(*run("cascade"), question)


def test_cycle_of_causes_terminates() -> None:
    events = [Event(0, 0, "run", None), Event(1, 1, "node", 2, {}), Event(2, 2, "node", 1, {})]
    assert [event.seq for event in cause_chain(History(events), events[2])] == [2, 1]


def test_the_text_names_each_event_with_its_number_and_time() -> None:
    text = explanation_lines(explain_link(*run("cascade"), 3), FLOOD)
    assert text[0].startswith("link 3, Nodes NotReady: fired at +17.0")
    assert f" +17.0{NBSP}s " in text[1]
    assert text[1].endswith("node worker2 was lost: Ready became Unknown")
    assert text[-1].endswith("begins")


def test_every_event_has_a_description() -> None:
    for event in run("cascade")[0].events:
        words = describe_event(event)
        assert words
        assert "{" not in words
        assert "None" not in words


@pytest.mark.parametrize(
    ("file", "message"),
    [
        ("edge.html", "edge search.*edge.html"),
        ("sweep.html", "a sweep.*sweep.html"),
        ("a/history.jsonl", "has 1 run in it.*/a"),
    ],
)
def test_folder_of_a_study_or_of_runs_is_refused_with_where_to_look(
    tmp_path, file: str, message: str
) -> None:
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).touch()
    with pytest.raises(Refused, match=f"(?s){message}"):
        read_and_judge(tmp_path)

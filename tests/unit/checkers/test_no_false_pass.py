"""A recorded run that held no longer passes if a series is damaged, or if the machine's speed changes.

The recordings are `lab run cascade --fix broker-quota` and `lab run ordinary-day` with blocking queries, and the latter with the stand-in.
"""

import gzip
import json
from dataclasses import replace

import numpy as np
import pytest

from lab.checkers.judge import check_all_links, judge
from lab.checkers.links.log_flood import flood_period_s
from lab.checkers.links.table import LINKS
from lab.checkers.missed_links import system_cpu_share_in_flood
from lab.checkers.quiet_nodes import quiet_nodes
from lab.checkers.run_times import RunTimes
from lab.checkers.speed import FLOOD_SETTING, STEADY_SETTING, reference_settings
from lab.core.paths import project
from lab.core.reasons import reason_fields
from lab.history.history import History
from lab.report.run.machine import describe_machine
from lab.report.run.sentence import summarize_run
from tests.support.recordings import recorded

pytestmark = pytest.mark.slow

SEED = 20190115
RUNS = ("quota-fix", "ordinary-day", "stand-in-day")
SERIES = sorted(
    {name for link in LINKS.values() for name in link.sources}
    | {
        "pods_running",
        "pods_pending",
        "pods_terminating",
        "members_left",
        "consul_write_ms",
        "vault_sealed",
        "host_work_ms",
    }
)
ONLY_IN_EVIDENCE = {
    *(
        "gossip_false_positives",
        "gossip_fp",
        "gossip_fp_minus",
        "joins_per_s",
        "memberlist_health_score",
        "serf_queue_intent",
    ),
    *("lb_rerenders", "node_cpu_cores", "system_services_cpu_cores", "vault_leader"),
}
"""No value of these series can fire a link on capped nodes."""
FAILURES = (
    "connection reset by peer",
    "connection refused",
    "HTTP 500",
    "the probe raised KeyError",
    "not asked: 4 requests wait",
)


def edited(history, series, period_s, change):
    """Change the fields of a series in this period after the steady phase. A sample vanishes if `change` returns None."""
    zero_s, events = history.phase_span_s("steady")[1], []
    for event in history.events:
        is_hit = (
            event.kind == "sample"
            and event["series"] == series
            and period_s[0] <= event.at_s - zero_s < period_s[1]
        )
        if (fields := change(event.fields) if is_hit else event.fields) is not None:
            events.append(
                type(event)(len(events), event.at_s, event.kind, None, fields)
            )  # A gap in `seq` alone would make it unknown.
    return History(events)


def failing(reason):
    return lambda fields: {**fields, "value": None, **reason_fields(reason)}


def vanishing(_):
    return None


def at_speed(history, factor, period_s=(0, 999)):
    return edited(
        history,
        "host_work_ms",
        period_s,
        lambda fields: {**fields, "value": fields["value"] / factor},
    )


def with_slow_reads(history, period_s):
    return edited(history, "agent_read_ms", period_s, lambda fields: {**fields, "value": 3000.0})


@pytest.mark.parametrize("run", RUNS)
def test_a_recording_passes_despite_short_gaps_and_the_usual_drift(run):
    history = at_speed(recorded(run), 1.2)
    for series in SERIES:
        history = edited(history, series, (100, 108), vanishing)
    assert judge(recorded(run), None).as_expected
    assert judge(history, None).as_expected


@pytest.mark.parametrize("run", ["quota-fix", "stand-in-day"])
def test_the_property_covers_every_series_that_a_link_reads(monkeypatch, run):
    history, read, samples = recorded(run), set(), History.samples
    monkeypatch.setattr(
        History,
        "samples",
        lambda self, name, *target: read.add(name) or samples(self, name, *target),
    )
    check_all_links(history, RunTimes.from_history(history))
    assert {name for name in read if history.targets(name)} - ONLY_IN_EVIDENCE <= set(SERIES)


@pytest.mark.parametrize("damage", ["fails", "vanishes", "times out"])
@pytest.mark.parametrize("series", SERIES)
def test_no_run_passes_with_a_series_that_is_damaged_for_long(series, damage):
    chance = np.random.default_rng([SEED, *f"{series} {damage}".encode()])
    runs_with_series = [run for run in RUNS if recorded(run).targets(series)]
    run, reason = str(chance.choice(runs_with_series)), str(chance.choice(FAILURES))
    times, length_s = RunTimes.from_history(recorded(run)), chance.uniform(100, 250)
    begin_s = chance.uniform(0, times.end_s - times.steady_end_s - 100)
    change = {
        "fails": failing(reason),
        "vanishes": vanishing,
        "times out": failing("timed out after 10 s"),
    }[damage]
    verdict = judge(edited(recorded(run), series, (begin_s, begin_s + length_s), change), None)
    assert (verdict.verdict != "held", verdict.as_expected) == (True, False), (
        run,
        reason,
        begin_s,
        length_s,
    )


def test_a_stored_fix_fails_if_only_the_deploys_do():
    history = recorded("quota-fix")
    stored = (project() / "tests/data/recorded/quota-fix/history.jsonl.gz").read_bytes()
    header = json.loads(gzip.decompress(stored).splitlines()[0])
    assert header["experiment"]["hypothesis_links"] == [3, 4, 6]  # The deploys are not among them.
    assert (
        judge(
            edited(history, "deploy_ms", (200, 230), failing("failed at token: timed out")), None
        ).verdict
        == "deviated"
    )


def test_link_6_is_unknown_if_no_read_finds_an_agent():
    history = edited(
        recorded("quota-fix"), "agent_read_ms", (330, 999), failing("connection reset by peer")
    )
    assert judge(history, None).link(6).status == "unknown"


def with_settings(history, settings):
    return History(
        [
            replace(e, fields={**e.fields, "settings": e["settings"] | settings})
            if e.get("settings")
            else e
            for e in history.events
        ]
    )


def test_a_faster_machine_is_only_a_warning_in_a_run_that_sets_its_own_caps_and_holds():
    verdict = judge(at_speed(recorded("ordinary-day"), 3, (0, 999)), None)
    assert verdict.as_expected
    assert any("times as fast" in warning for warning in verdict.warnings)


@pytest.mark.parametrize("period_s", [(0, 999), (60, 130)], ids=["always", "in the flood"])
def test_a_compared_run_is_unknown_on_a_faster_machine_but_passes_on_a_slower_one(period_s):
    compared = with_settings(recorded("quota-fix"), {"is_compared": True})
    verdict = judge(at_speed(compared, 3, period_s), None)
    assert (verdict.verdict, "times as fast" in verdict.reasons[0]) == ("unknown", True)
    assert judge(at_speed(compared, 1 / 3, period_s), None).as_expected


@pytest.mark.parametrize(
    ("steady", "flood", "answer"),
    [(1, 2, "unknown"), (2, 1, "held"), (1, 1.15, "held"), (1, 0.85, "held")],
)
def test_the_flood_of_a_fix_is_compared_with_the_flood_of_the_run_that_set_the_caps(
    steady, flood, answer
):
    history = recorded("quota-fix")
    own = reference_settings(history)
    inherited = {
        STEADY_SETTING: steady * own[STEADY_SETTING],
        FLOOD_SETTING: flood * own[FLOOD_SETTING],
    }
    assert judge(with_settings(history, inherited), None).verdict == answer


@pytest.mark.parametrize(
    ("slow_s", "answer"), [((0, 999), "unknown"), ((60, 105), "unknown"), ((150, 999), "deviated")]
)
def test_a_failed_control_is_unknown_only_if_the_machine_was_slow_before_it(slow_s, answer):
    assert (
        judge(
            at_speed(with_slow_reads(recorded("ordinary-day"), (100, 110)), 1 / 3, slow_s), None
        ).verdict
        == answer
    )


def test_a_gap_in_vaults_samples_is_no_outage():
    history = edited(recorded("quota-fix"), "vault_health_code", (200, 260), vanishing)
    history = edited(
        history,
        "vault_health_code",
        (260, 262),
        lambda fields: None if fields["value"] == 200 else fields,
    )
    vault = judge(history, None).link(7)
    assert (vault.status, vault.evidence["outage_s"]) == ("unknown", 0)


def test_quick_errors_are_named_as_errors_and_not_as_latency():
    history = edited(recorded("quota-fix"), "agent_read_ms", (200, 205), failing("HTTP 500"))
    verdict = judge(history, None)
    assert (verdict.link(6).status, verdict.link(6).peak < 1000) == ("fired", True)
    assert "of Consul's reads failed" in summarize_run(history, verdict)


def test_the_share_of_cpu_in_the_flood_does_not_depend_on_the_quiet_nodes():
    history = History.read(project() / "lab/examples/run/history.jsonl.gz")
    quiet, times = quiet_nodes(history), RunTimes.from_history(history)
    with_busy_quiet_nodes = edited(
        history,
        "system_services_cpu_cores",
        (0, 999),
        lambda fields: {**fields, "value": 1.0} if fields["target"] in quiet else fields,
    )

    assert quiet
    assert system_cpu_share_in_flood(with_busy_quiet_nodes, times) == system_cpu_share_in_flood(
        history, times
    )


def test_the_report_names_the_weight_and_the_share_of_cpu_only_in_a_flood():
    day = recorded("ordinary-day")
    assert (
        flood_period_s(day, RunTimes.from_history(day))
        is system_cpu_share_in_flood(day, RunTimes.from_history(day))
        is None
    )
    starved = edited(
        recorded("quota-fix"),
        "system_services_cpu_cores",
        (60, 999),
        lambda f: {**f, "value": f["value"] / 10},
    )
    assert system_cpu_share_in_flood(starved, RunTimes.from_history(starved)) == pytest.approx(
        0.1, abs=0.02
    )
    text = " ".join(describe_machine(starved))
    assert ("the lab's choice" in text, "In the flood, kubelet and runtime kept" in text) == (
        True,
        True,
    )

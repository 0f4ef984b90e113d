"""Tests each link on small histories that hold, deviate or are unknown."""

import pytest

from lab.checkers.links.nodes_not_ready import join_names
from lab.checkers.links.table import LINKS
from lab.checkers.result import SteadyRange
from lab.core.formatting import NBSP
from lab.experiments.links import LINK_MODULES
from lab.report.run.extra_sentences import extra_sentences
from tests.support import histories
from tests.support.histories import (
    APP_NODES,
    END,
    FLOOD,
    OUTAGE,
    RECOVERY,
    Shape,
    baseline,
    between,
    cascade,
    constant,
    contained,
    platform,
)

NODE = APP_NODES[0]
EVICTING = {"node": NODE, "change": "evicting", "reason": "DeletionByTaintManager"}


def throttled(story, span_s=(100, 130)):
    return story.during("node_throttled_ratio", NODE, span_s, 1.0, 0.2, every_s=2)


def late_renewal(story, at_s=100):
    return story.during("lease_gap_s", NODE, (at_s, at_s + 3), 5.0, 1.0)


def blocked(story):
    """The node's runtime does not report the state of a container from 100 s on; its kubelet waits for that until 220 s."""
    story.during("container_status_ms", NODE, (100, 220), None, 3.0, every_s=10)
    return story.series(
        "kubelet_list_age_s", NODE, between(100, 220, lambda at_s: at_s - 100, constant(0.5)), 10
    )


def reads(story, span_s, latency_ms, **sampling):
    return story.during("agent_read_ms", "agents", span_s, latency_ms, 2.0, every_s=0.5, **sampling)


def vault(story, span_s, code):
    return story.during("vault_health_code", "vault-0", span_s, code, 200, every_s=2)


def no_logins(story, target):
    return story.during(
        "vault_login_ms", target, (100, 130), None, 30.0, every_s=6, reason="500 internal error"
    )


def no_deploys(story, span_s, reason="failed at serve: not served after 15 s"):
    return story.during("deploy_ms", "canary", span_s, None, 1800.0, every_s=4, reason=reason)


def aging(story, series, target, span_s):
    return story.series(
        series, target, between(*span_s, lambda at_s: at_s - span_s[0], constant(1.0))
    )


def test_nothing_fires_on_the_noise_of_a_busy_machine_and_missing_probes_do_not_matter() -> None:
    assert [link.status for link in platform().verdict().links] == ["quiet"] * 11
    assert [link.link for link in baseline().verdict().links if link.status == "unmeasured"] == [
        7,
        8,
        9,
    ]


def test_a_cascade_fires_each_link_after_its_cause_and_does_not_recover() -> None:
    story = aging(
        vault(cascade().with_platform(), (130, END), None),
        "lb_config_age_s",
        "balancer",
        (125, END),
    )
    links = no_deploys(story, (140, END)).verdict().links
    assert [links[number].fired_at_s for number in (0, 1, 3, 4, 5, 10)] == [
        50,
        52,
        112,
        122,
        121,
        272,
    ]
    assert [link.after for link in links] == [None, 0, 1, 2, 3, 2, 2, 6, 6, 8, 3]
    assert (links[4].lag_s, links[0].recovered_at_s, links[10].evidence["still_out"]) == (
        10,
        FLOOD,
        [3, 4, 5, 6, 7, 8, 9],
    )
    assert {link.recovered_at_s for link in links[2:]} == {None}


def no_backends(story, span_s):
    return story.during("lb_backends_live", "balancer", span_s, 0, 50)


def stale_config(story, span_s):
    return aging(story, "lb_config_age_s", "balancer", span_s)


@pytest.mark.parametrize(
    ("story", "cause"),
    [
        (lambda: no_backends(cascade(), (130, END)), 4),
        (lambda: cascade().during("lb_answer_ms", "balancer", (130, END), None, 6.0), 4),
        (lambda: stale_config(cascade(), (130, END)), 6),
        (lambda: stale_config(no_backends(cascade(), (130, END)), (130, END)), 4),
        (lambda: stale_config(no_backends(cascade(), (160, END)), (130, END)), 6),
        (lambda: no_backends(late_renewal(throttled(baseline())), (110, 130)), 2),
        (lambda: stale_config(late_renewal(throttled(baseline())), (100, 130)), None),
        (lambda: no_backends(reads(baseline(), (100, 150), 900.0), (120, 150)), None),
        (lambda: no_backends(contained(), (250, END)), None),
    ],
    ids=[
        "backends",
        "requests",
        "config",
        "backends first",
        "config first",
        "starved",
        "fast Consul",
        "no eviction",
        "long after",
    ],
)
def test_the_balancers_cause_follows_from_what_failed_first(story, cause):
    result = story().with_platform().link(8)
    assert (result.status, result.after) == ("fired", cause)


@pytest.mark.parametrize(
    ("pods", "fields", "cause"),
    [
        ("app-0", {"state": "left"}, 4),
        ("app-4", {"state": "failed", "living": True}, 2),
        ("app-4", {"state": "failed", "living": False}, None),
        ("app-4", {"state": "left"}, None),
    ],
    ids=["evicted", "running", "killed", "deleted"],
)
def test_gossip_churns_after_the_link_that_took_its_members_away(pods, fields, cause):
    story = contained().drop_kind("member_change").series("members_failed", "pool", constant(0))
    result = story.members((f"{pods}{pod}" for pod in range(10)), 135, **fields).link(5)
    assert (result.status, result.after) == ("fired", cause)


@pytest.mark.parametrize(
    ("series", "target", "cause"),
    [("agent_read_ms", "agents", 2), ("consul_read_ms", "servers", 4)],
)
def test_consuls_cause_follows_from_where_its_reads_were_slow(series, target, cause):
    story = reads(contained(), (0, 0), 2.0).during(series, target, (130, 160), 900.0, 2.0)
    assert story.link(6).after == cause


@pytest.mark.parametrize(
    ("storage", "is_consul_slow", "cause"),
    [("consul", True, 6), ("consul", False, None), ("raft", True, None)],
)
def test_only_a_slow_consul_that_stores_its_data_explains_vault(storage, is_consul_slow, cause):
    story = cascade() if is_consul_slow else reads(cascade().drop("consul_read_ms"), (0, 0), 2.0)
    result = (
        vault(story.with_platform(), (130, END), None).asking(vault={"storage": storage}).link(7)
    )
    assert (result.status, result.after) == ("fired", cause)


@pytest.mark.parametrize(("step", "cause"), [("token", 7), ("serve", 8), ("register", 6)])
def test_deploys_fail_after_a_link_that_explains_the_step_at_which_they_failed(step, cause):
    story = stale_config(vault(cascade().with_platform(), (130, END), None), (120, END))
    assert no_deploys(story, (140, END), f"failed at {step}: timed out").link(9).after == cause


def test_a_backlog_that_did_not_fire_causes_nothing():
    story = contained()
    for node in APP_NODES:
        story.series("log_backlog_bytes", node, constant(100))
    verdict = story.series("shipped_lines_per_s", "logs", constant(25)).verdict()
    assert (verdict.link(1).status, verdict.link(2).status, verdict.link(2).after) == (
        "quiet",
        "fired",
        None,
    )


def test_evicted_replacements_are_counted_apart():
    assert (
        contained().add(160, "pod", pod="new", **EVICTING).link(4).reason
        == "10 of 50 pods were evicted; so was 1 of their replacements"
    )


def test_a_contained_failure_recovers() -> None:
    assert [contained().link(number).recovered_at_s for number in (2, 3, 4, 5)] == [
        137,
        142,
        150,
        163,
    ]


HARMLESS = {
    "a hiccup of Kafka": lambda s: s.during("kafka_answer_ms", "broker", (100, 104), None, 4.0),
    "a stalled shipper": lambda s: s.during("log_backlog_bytes", NODE, (100, 102), 900_000, 400),
    "pods start": lambda s: throttled(s).during(
        "cri_latency_ms", NODE, (105, 110), 1100.0, 60.0, every_s=5
    ),
    "a late renewal long after throttling": lambda s: late_renewal(throttled(s), 200),
    "one late answer of the runtime": lambda s: s.during(
        "container_status_ms", NODE, (100, 109), None, 3.0, every_s=10
    ),
    "a node lost in the steady phase": lambda s: s.add(20, "node", node=NODE, ready="Unknown").add(
        30, "node", node=NODE, ready="True"
    ),
    "a node lost after the end": lambda s: s.add(END + 1, "node", node=NODE, ready="Unknown"),
    "an eviction in the steady phase": lambda s: s.add(20, "pod", pod="app-00", **EVICTING),
    "a pod deleted by hand": lambda s: s.add(
        100, "pod", pod="app-00", node=NODE, change="deleted", reason=""
    ),
    "a few failed members": lambda s: s.during("members_failed", "pool", (100, 200), 4, 0),
    "one flapping member": lambda s: s.members("a" * 40, 100, "failed", 4).members(
        "a" * 40, 102, "alive", 4
    ),
    "members of an earlier run": lambda s: s.series("members_left", "pool", constant(80)),
    "two slow reads": lambda s: reads(s, (100, 101), 4000.0),
    "skipped reads": lambda s: reads(
        s, (100, 104), None, reason="not asked: 20 earlier questions still wait"
    ),
    "one lost sample of Vault": lambda s: vault(s, (100, 102), None),
    "an instance that was always sealed": lambda s: s.series(
        "vault_sealed", "vault-1", constant(1), 2
    ),
    "logins fail at one instance": lambda s: no_logins(s, "vault-0"),
    "a configuration that follows in seconds": lambda s: aging(
        s, "lb_config_age_s", "balancer", (100, 109)
    ),
    "a fifth of the backends lost": lambda s: s.during(
        "lb_backends_live", "balancer", (100, 160), 40, 50
    ),
    "one failed deploy": lambda s: no_deploys(s, (100, 104)),
    "deploys that were not tried": lambda s: no_deploys(
        s, (100, 120), "this lab has no credentials for Vault"
    ),
    "an action alone": lambda s: s.add(
        FLOOD, "action", action="new-gossip-key", change="started", number=1
    ),
}


@pytest.mark.parametrize("name", HARMLESS)
def test_no_link_fires(name: str) -> None:
    assert {link.status for link in HARMLESS[name](platform()).verdict().links} == {"quiet"}


def test_quiet_deploys_say_whether_any_failed() -> None:
    assert platform().link(9).reason == "none of 60 deploys failed"
    assert (
        no_deploys(platform(), (100, 104)).link(9).reason
        == "1 of 60 deploys failed, but never 2 in a row"
    )


@pytest.mark.parametrize(
    ("link", "change", "times_s", "reason"),
    [
        (
            0,
            lambda s: s.series(
                "kafka_answer_ms",
                "broker",
                lambda at_s: None if at_s in (*range(50, 95), 200) else 4,
            ),
            (50, 95),
            "45 s",
        ),
        (
            1,
            lambda s: s.during("shipped_lines_per_s", "logs", (FLOOD, RECOVERY), 2000.0, 25.0),
            (95, 95),
            "the backlog reached",
        ),
        (
            2,
            lambda s: late_renewal(throttled(s)),
            (101, 103),
            f"1 of 5 app nodes ran short of CPU, {NODE} first",
        ),
        (
            2,
            lambda s: throttled(s).during(
                "cri_latency_ms", NODE, (105, 130), None, 60.0, every_s=5
            ),
            (101, 101),
            "short of CPU",
        ),
        (
            2,
            lambda s: aging(s.drop("node_throttled_ratio"), "lease_gap_s", NODE, (100, 112)),
            (101, 112),
            "lease gap was 11 s",
        ),
        (
            2,
            lambda s: throttled(blocked(s), (160, 166)),
            (101, 221),
            "blocked although CPU was available",
        ),
        (2, lambda s: late_renewal(throttled(blocked(s), (95, 230))), (96, 103), "short of CPU"),
        (
            4,
            lambda s: s.during("evictions_total", "lab", (0, 130), 2, 9),
            (130, 130),
            "7 of 50 pods were evicted",
        ),
        (
            4,
            lambda s: s.drop("pods_running").add(100, "pod", pod="app-00", **EVICTING),
            (100, None),
            "1 of 50 pods were evicted",
        ),
        (
            5,
            lambda s: s.members(range(10), 100.5, "alive", 1),
            (106, 128),
            "0 members failed or left",
        ),
        (
            5,
            lambda s: s.during("members_failed", "pool", (100, 110), 9, 0),
            (100, 100),
            "in a pool of 53",
        ),
        (
            6,
            lambda s: reads(s, (100, 104), None),
            (90.251, 122.5),
            "the p99 rose from 2\u00a0ms to >10\u00a0s; it passed the threshold",
        ),
        (
            6,
            lambda s: reads(s, (100, 106), None, reason="500 No cluster leader"),
            (100, 122),
            "through the agents within 20 s failed",
        ),
        (
            6,
            lambda s: reads(s, (280, END), None, reason="500 No cluster leader"),
            (280, None),
            "within 20 s failed",
        ),
        (
            7,
            lambda s: vault(s, (100, 140), None),
            (101, 141),
            "no instance was active for up to 40 s",
        ),
        (
            7,
            lambda s: vault(s, (100, END), 429).during(
                "vault_health_code", "vault-1", (131, END), 200, 429
            ),
            (101, 131),
            "no instance",
        ),
        (
            7,
            lambda s: s.during("vault_sealed", "vault-1", (120, END), 1, 0),
            (120, None),
            "an instance was sealed",
        ),
        (
            7,
            lambda s: no_logins(no_logins(s, "vault-0"), "vault-1"),
            (103, 133),
            "up to 10 logins in a row failed",
        ),
        (
            8,
            lambda s: aging(s, "lb_config_age_s", "balancer", (100, 150)),
            (115, 150),
            "its configuration was up to 49 s old",
        ),
        (
            8,
            lambda s: s.during("lb_backends_live", "balancer", (100, 160), 20, 50),
            (100, 160),
            "60 % of its backends",
        ),
        (
            8,
            lambda s: s.during("lb_answer_ms", "balancer", (100, 105), None, 6.0),
            (100, 122),
            "25 % of the requests",
        ),
        (
            9,
            lambda s: no_deploys(s, (100, 140)),
            (101, 141),
            "10 deploys in a row failed; failures of 60 deploys: 10 at serve",
        ),
        (
            10,
            lambda _: reads(contained(), (110, 260), 900.0),
            (272, 278.5),
            "these links had not recovered: 6 (Consul slow)",
        ),
    ],
)
def test_a_link_fires_and_recovers(
    link: int, change, times_s: tuple[float, float | None], reason: str
) -> None:
    result = change(platform()).link(link)
    assert (result.status, result.fired_at_s, result.recovered_at_s) == ("fired", *times_s)
    assert reason in result.reason


@pytest.mark.parametrize(
    ("link", "change"),
    [
        (0, lambda s: s.drop("kafka_answer_ms")),
        (1, lambda s: s.series("log_backlog_bytes", NODE, constant(None))),
        (2, lambda s: s.drop("lease_gap_s")),
        (2, lambda s: s.drop("lease_gap_s").during("lease_gap_s", NODE, (100, END), None, 2.0)),
        (3, lambda s: s.drop_kind("node")),
        (3, lambda s: s.drop_kind("node", node=NODE).add(1, "node", node=NODE, ready="False")),
        (3, lambda s: s.drop_kind("phase", phase="steady", state="end")),
        (4, lambda s: s.drop_kind("pod").drop("evictions_total")),
        (5, lambda s: s.drop("members_alive")),
        (6, lambda s: s.drop("agent_read_ms")),
        (7, lambda s: vault(s, (0, END), None)),
        (8, lambda s: s.series("lb_config_age_s", "balancer", constant(None))),
        (9, lambda s: no_deploys(s, (0, END), "connection refused")),
        (10, lambda s: s.stop(200).add(200, "phase", phase="heal", state="begin")),
        (10, lambda s: s.during("kafka_answer_ms", "broker", (OUTAGE, END), None, 4.0)),
    ],
)
def test_a_link_with_too_few_samples_is_unknown(link: int, change) -> None:
    assert change(cascade()).link(link).status == "unknown"


def test_the_start_of_the_load_is_not_part_of_the_steady_range() -> None:
    assert reads(baseline(), (0, 15), 900.0).link(6).steady == SteadyRange(low=2, high=2, n=60)


def test_the_evidence_counts_refused_logins_and_renderings_over_a_restart() -> None:
    links = (
        no_logins(platform(), "vault-0")
        .series("lb_rerenders", "balancer", lambda at_s: at_s % 150 // 2, 2)
        .verdict()
        .links
    )
    assert [
        links[7].evidence[name]
        for name in ("logins_after", "logins_failed_after", "login_ms_p99_after")
    ] == [80, 5, 10_000]
    assert links[8].evidence["rerenders_per_min_after"] == pytest.approx(30, abs=0.5)


def test_returns_and_false_positives_are_counted_after_the_steady_phase() -> None:
    story = (
        baseline()
        .members("aa", 100, "failed", 10, living=True)
        .members("aa", 105, "alive", 10, living=True)
    )
    story.members("b", 100, "failed", living=False).members(
        "bb", 120, "alive", END, living=False
    ).members("c", 20, "failed", living=True)
    counts = {
        "returns": 3,
        "members_returned": 2,
        "waves": 2,
        "returns_of_dead_members": 1,
        "false_positive_events": 2,
        "members_falsely_failed": 1,
    }
    assert counts.items() <= story.link(5).evidence.items()
    older = baseline().members("a", 20, "failed").members("a", 105, "alive").link(5).evidence
    assert [
        older[name]
        for name in ("returns", "returns_of_dead_members", "false_positive_events", "fp_any_peak")
    ] == [1, None, None, None]


def test_loggers_that_all_send_in_the_same_second_hide_no_queue() -> None:
    """Every other sample finds none of their lines, the next those of two seconds. 15 seconds without the broker are over ten times the
    mean, and under ten times the most."""

    def in_step(two_seconds: float) -> Shape:
        return lambda at_s: two_seconds if at_s % 2 < 1 else 0.0

    story = baseline().series("shipped_lines_per_s", "logs", in_step(200.0 * len(APP_NODES)))
    for node in APP_NODES:
        story.series(
            "log_backlog_bytes",
            node,
            between(OUTAGE, OUTAGE + 15, lambda at_s: 20_000 * (at_s - OUTAGE), in_step(40_000)),
        )
    found = story.link(1)
    assert (found.status, found.fired_at_s) == ("fired", OUTAGE + 10)


def test_the_backlog_of_a_shipper_that_is_always_ten_seconds_behind_fires_after_30_more() -> None:
    story = baseline().series("shipped_lines_per_s", "logs", constant(100.0 * len(APP_NODES)))
    for node in APP_NODES:
        growing = between(
            OUTAGE, OUTAGE + 40, lambda at_s: 20_000 * (10 + at_s - OUTAGE), constant(200_000)
        )
        story.series("log_backlog_bytes", node, growing)
    found = story.link(1)
    assert (found.status, found.fired_at_s) == ("fired", OUTAGE + 30)


def test_the_cpu_that_kubelet_and_runtime_got_is_told_as_a_share_of_their_use_at_rest() -> None:
    story = contained()
    lost, other = APP_NODES[:2]
    story.series(
        "system_services_cpu_cores", lost, between(94, 114, constant(0.01), constant(0.04)), 2
    )
    story.series(
        "system_services_cpu_cores", other, between(120, 126, constant(0.02), constant(0.04)), 2
    )
    story.series("system_services_cpu_cores", histories.NODES[0], constant(0.01), 2)
    found = story.link(2)
    assert found.evidence["system_services_share"] == {lost: 0.25, other: 0.75}
    assert found.reason.endswith(
        f"kubelet and runtime got 25{NBSP}% of the CPU that they use at rest"
    )


def test_a_link_has_the_number_by_which_experiments_name_it() -> None:
    assert [link.number for link in LINKS.values()] == list(LINK_MODULES)


def test_a_long_list_of_nodes_is_truncated():
    assert join_names(["a", "b"]) == "a, b"
    assert join_names([f"n{number}" for number in range(4064)]).endswith("n8, n9, and 4,054 more")


@pytest.mark.parametrize(
    ("period_s", "steady_ms", "later_ms", "status"),
    [(0.1, 2, 400, "fired"), (0.5, 2, 400, "quiet"), (0.5, 380, 2500, "fired")],
)
def test_cpu_throttling_stalls_neither_fire_link_6_nor_hide_it(
    period_s, steady_ms, later_ms, status
):
    story = platform().asking(shape={"cap_multiple": 1.25, "cap_period_s": period_s})
    story.during("agent_read_ms", "agents", (100, 130), later_ms, steady_ms, every_s=0.5)
    assert story.verdict().link(6).status == status


def test_on_an_existing_cluster_the_margin_is_that_of_the_tightest_node():
    left = {NODE: {"cores": 16, "kept_cores": 2.2}, "busy": {"cores": 16, "kept_cores": 2.2}}
    story = platform().opened(settings={"cpu_left": left})
    story.series("system_services_cpu_cores", NODE, constant(0.1), 2).series(
        "system_services_cpu_cores", "busy", constant(0.4), 2
    )
    assert (
        "of busy keep 2.2 cores, 5.5 times what they use at rest"
        in extra_sentences(story.verdict())[0]
    )
    assert extra_sentences(platform().verdict()) == []

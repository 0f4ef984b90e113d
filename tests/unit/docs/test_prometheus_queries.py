"""Evaluates every Prometheus query in the manual with promtool, on series that have the exporters' names and labels."""

import json
import subprocess
from typing import NamedTuple

import pytest
from pages import blocks

from scripts.update_docs import manual_pages

QUERIES = {
    block.lines[0].removeprefix("# "): block
    for page in manual_pages()
    for block in blocks(page)
    if block.language == "promql"
}
"""Each query begins with a comment, which is its title."""


class Cases(NamedTuple):
    """Holds the cases of one query. A series has a sample every minute, and the query is evaluated after 20 minutes.

    Args:
        matching: pairs of series and the result that they must give, as values by labels.
        other: series that must give no result alone, and change none of the other results.
    """

    matching: list[tuple[dict[str, str], dict[str, float]]]
    other: dict[str, str]


FLAPS = 'consul_serf_member_flap{instance="a"}'
CASES_BY_TITLE = {
    "age of each node's heartbeat, in seconds": Cases(
        [
            (
                {'kube_lease_renew_time{namespace="kube-node-lease",lease="a"}': "-7+60x20"},
                {'{namespace="kube-node-lease",lease="a"}': 7},
            )
        ],
        {'kube_lease_renew_time{namespace="kube-system",lease="kube-scheduler"}': "0x20"},
    ),
    "age of each kubelet's list of containers, in seconds": Cases(
        [({'kubelet_pleg_last_seen_seconds{node="a"}': "1000x20"}, {'{node="a"}': 200})],
        {'kubelet_pleg_last_seen_seconds{node="removed"}': "0x5"},
    ),
    "flaps reported in 10 minutes": Cases(
        [
            ({FLAPS: "0+2x20"}, {"{}": 20}),
            ({FLAPS: "_x15 1x5"}, {"{}": 1}),  # The counter appears with the first flap.
            (
                {FLAPS: "_x12 1 1 stale"},
                {"{}": 1},
            ),  # Consul drops it again after its retention time.
            ({FLAPS: "3x20"}, {"{}": 0}),
            ({FLAPS: "0+2x20", 'consul_serf_member_flap{instance="b"}': "_x15 1x5"}, {"{}": 21}),
            ({"consul_runtime_num_goroutines": "90x20"}, {"{}": 0}),
            ({"consul_server_0_runtime_num_goroutines": "90x20"}, {"{}": 0}),
        ],
        {
            'consul_serf_member_join{instance="a"}': "0+5x20",
            "vault_runtime_num_goroutines": "90x20",
        },
    ),
    "blocking queries on the busiest server": Cases(
        [
            (
                {
                    'consul_rpc_queries_blocking{instance="a"}': "200x20",
                    'consul_rpc_queries_blocking{instance="b"}': "500x20",
                },
                {"{}": 500},
            ),
            (
                {
                    "consul_server_0_rpc_queries_blocking": "200x20",
                    "consul_server_1_rpc_queries_blocking": "500x20",
                },
                {"{}": 500},
            ),
        ],
        {"consul_rpc_query": "9000x20"},
    ),
}


def test_every_query_has_series_that_match_and_series_that_do_not():
    assert sorted(QUERIES) == sorted(CASES_BY_TITLE)
    assert all(cases.matching and cases.other for cases in CASES_BY_TITLE.values())


@pytest.mark.needs("promtool")
def test_each_query_returns_what_the_manual_says(tmp_path):
    tests = []
    for title, block in QUERIES.items():
        matching, other = CASES_BY_TITLE[title]
        for series, result in [*matching, ({}, {})]:
            samples = [{"labels": labels, "value": value} for labels, value in result.items()]
            query = {
                "expr": f"round({' '.join(block.lines[1:])}, 0.01)",
                "eval_time": "20m",
                "exp_samples": samples,
            }
            inputs = [
                {"series": name, "values": values} for name, values in (series | other).items()
            ]
            tests.append(
                {
                    "name": title,
                    "interval": "1m",
                    "input_series": inputs,
                    "promql_expr_test": [query],
                }
            )
    file = tmp_path / "queries.json"
    file.write_text(json.dumps({"tests": tests}), encoding="utf-8")
    result = subprocess.run(
        ["promtool", "test", "rules", file], capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr

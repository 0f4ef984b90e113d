"""Evaluates the Prometheus queries of docs/your-platform.md with promtool, on series that have the exporters' names and labels."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from pages import blocks

from lab.core.paths import cache, project

PROMTOOL = shutil.which("promtool", path=f"{os.environ.get('PATH', '')}:{cache() / 'tools' / 'bin'}")
SERIES = {
    'machine_cpu_cores{node="a",boot_id="1"}': "16x10",
    'machine_cpu_cores{node="b",boot_id="2"}': "10x10",
    'container_cpu_usage_seconds_total{node="a",id="/"}': "0+660x10",
    'container_cpu_usage_seconds_total{node="b",id="/"}': "0+60x10",
    'container_cpu_usage_seconds_total{node="a",id="/system.slice/kubelet.service"}': "0+15x10",
    'container_cpu_usage_seconds_total{node="a",id="/system.slice/containerd.service"}': "0+15x10",
    'container_cpu_usage_seconds_total{node="a",id="/kubepods.slice"}': "0+600x10",
    'kube_lease_renew_time{namespace="kube-node-lease",lease="a"}': "-7+60x10",
    'kube_lease_renew_time{namespace="kube-system",lease="kube-scheduler"}': "0x10",
    'kube_pod_container_info{namespace="shop",pod="limited",container="logger",image="logger:1"}': "1x10",
    'kube_pod_container_info{namespace="shop",pod="unlimited",container="logger",image="logger:1"}': "1x10",
    'kube_pod_container_info{namespace="shop",pod="unlimited",container="app",image="app:1"}': "1x10",
    'kube_pod_container_resource_limits{namespace="shop",pod="limited",container="logger",resource="cpu",unit="core"}': "0.01x10",
    'kube_pod_container_resource_limits{namespace="shop",pod="unlimited",container="logger",resource="memory",unit="byte"}': "1e8x10",
    'container_memory_working_set_bytes{namespace="shop",pod="unlimited",container="logger"}': "3e7x10",
    'kubelet_pleg_last_seen_seconds{node="a"}': "400x10",
    'consul_serf_member_flap{instance="server-0"}': "0+2x10",
    'consul_rpc_queries_blocking{instance="server-0"}': "200x10",
    'consul_rpc_queries_blocking{instance="server-1"}': "500x10",
}
"""Each series has a sample every minute, and the queries are evaluated after 10 minutes."""
ANSWERS = [
    ('{node="a"}', 4.4),  # Kubelet and runtime keep 2.2 of 16 cores, and use 0.5.
    ('{namespace="kube-node-lease",lease="a"}', 7),
    ("{}", 1),
    ('{node="a"}', 200),
    ("{}", 20),
    ("{}", 500),
    ("{}", 0.3),
    ("{}", 1.2),  # The nodes use 12 cores, and 10 are left without the larger one.
]
"""These are the labels and values that the queries must return, in the order of the page."""


@pytest.mark.skipif(PROMTOOL is None, reason="no promtool: scripts/readers")
def test_each_query_returns_what_the_page_says(tmp_path: Path) -> None:
    queries = [" ".join(block.lines) for block in blocks(project() / "docs" / "your-platform.md") if block.language == "promql"]
    cases = [
        {"expr": f"round({query}, 0.1)", "eval_time": "10m", "exp_samples": [{"labels": labels, "value": value}]}
        for query, (labels, value) in zip(queries, ANSWERS, strict=True)
    ]
    series = [{"series": name, "values": values} for name, values in SERIES.items()]
    file = tmp_path / "queries.json"
    file.write_text(json.dumps({"tests": [{"interval": "1m", "input_series": series, "promql_expr_test": cases}]}), encoding="utf-8")
    result = subprocess.run([str(PROMTOOL), "test", "rules", str(file)], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr

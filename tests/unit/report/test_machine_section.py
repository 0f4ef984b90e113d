"""Tests the report's section on the check before the fault."""

from lab.checkers.judge import judge
from lab.report.run.page import render_report
from tests.support.histories import baseline


def test_the_report_shows_the_kernel_the_real_limits_the_share_and_the_corrections():
    pinned = {"cap_cores": 0.11, "period_s": 0.75, "cpus": [1]}
    check = {
        "nodes": {"cascade-lab-worker2": pinned, "cascade-lab-worker3": pinned},
        "system_cpu_share": 0.17,
    }
    settings = {"machine_check": check, "correction_reasons": ["the period is <longer>"]}
    history = baseline().add(0, "phase", phase="prepare", state="end", settings=settings).history()
    history.header.fields["host"] = {"cores": 8, "kernel": "6.8.0", "cgroup": "v2"}
    page = render_report(history, judge(history, None))
    assert "8 cores, Linux 6.8.0 and cgroup v2." in page
    assert "worker2, worker3 was 0.11 cores per 0.75 s, pinned to one core." in page
    assert "kept 17% of their normal CPU" in page
    assert "to this machine: the period is &lt;longer&gt;." in page

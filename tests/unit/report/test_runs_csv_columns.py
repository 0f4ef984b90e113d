"""Tests that `runs.csv` keeps the released order of its columns, for readers by position.

If a test here fails after you added a column, move it to `APPENDED_CSV_FIGURES`. Never change the
lists below, except to append a column to `LAST_COLUMNS` as soon as files have it.
"""

import csv
import io

import pytest

from lab.report.chain_figures import APPENDED_CSV_FIGURES, Figure
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.tables import render_csv
from tests.support import histories

COMMON_COLUMNS = """
    verdict as_expected link_0 link_1 link_2 link_3 link_4 link_5 link_6 link_7 link_8 link_9
    link_10 link_0_at_s link_1_at_s link_2_at_s link_3_at_s link_4_at_s link_5_at_s link_6_at_s
    link_7_at_s link_8_at_s link_9_at_s link_10_at_s nodes_not_ready_after_release
    pods_evicted_share agent_read_p99_ratio members_gone_share system_services_share_min
    requests_failed_share requests_ms_p99 logs_behind_s lines_undelivered_share
    backlog_growth_bytes_per_s other_nodes_lost not_ready_node_s vault_outage_s
    recovered_after_s lines_lost_share quota_throttled_s quota_catch_up_s
    quota_catch_up_estimate_s lines_waiting_share requests_failed deploys_failed
    lb_config_age_s_max
"""
CONTAINER_COLUMNS = """
    calm_after_s phantoms phantom_members waves fp_server_member_s fp_server_at_end fp_member_s
    fp_at_end fp_minus_member_s fp_minus_at_end missing_member_s missing_at_end handoff_dropped
    agent_read_steady_ms_p99 agent_read_after_ms_p99 agent_read_steady_ms_p50
    agent_read_at_end_ms_p50 agent_reads_failed server_read_steady_ms_p99
    server_read_after_ms_p99 throttled_steady throttled_at_end neighbour
    neighbour_held_for_failed neighbour_calm_after_s neighbour_phantoms
    neighbour_phantom_members neighbour_waves neighbour_fp_server_member_s
    neighbour_fp_server_at_end neighbour_fp_member_s neighbour_fp_at_end
    neighbour_fp_minus_member_s neighbour_fp_minus_at_end neighbour_missing_member_s
    neighbour_missing_at_end neighbour_handoff_dropped neighbour_agent_read_steady_ms_p99
    neighbour_agent_read_after_ms_p99 neighbour_agent_read_steady_ms_p50
    neighbour_agent_read_at_end_ms_p50 neighbour_agent_reads_failed
    neighbour_server_read_steady_ms_p99 neighbour_server_read_after_ms_p99
    neighbour_throttled_steady neighbour_throttled_at_end pods_down_share
    pods_not_hit_down_share cluster1_nodes_lost cluster1_recovered_after_s cluster2_nodes_lost
    cluster2_recovered_after_s cluster3_nodes_lost cluster3_recovered_after_s
    cluster4_nodes_lost cluster4_recovered_after_s steady_end_s app_cap_cores asked_multiple
    achieved_multiple core_throttled_share backlog_s caps_fixed
"""
LAST_COLUMNS = "attempt result deploys"
SIMULATION = {"seed": "1", "history_sha256": "0"}


def columns_of_run(story, *, simulated):
    """Return the header and the only row of a sweep with one run."""
    attempt = Attempt("round 1", story.verdict(), simulation=SIMULATION if simulated else {})
    text = render_csv(["arm"], {("unchanged",): [attempt]}, simulated=simulated)
    header, row = csv.reader(io.StringIO(text))
    return header, row


def released_columns(*, simulated, limits=()):
    if simulated:
        return ["arm", *SIMULATION, *COMMON_COLUMNS.split(), *limits, *LAST_COLUMNS.split()]
    middle = [*COMMON_COLUMNS.split(), *limits, *CONTAINER_COLUMNS.split()]
    return ["arm", *middle, *LAST_COLUMNS.split()]


@pytest.fixture(params=[False, True], ids=["containers", "simulator"])
def simulated(request):
    return request.param


def test_the_file_begins_with_the_released_columns(simulated):
    header, _ = columns_of_run(histories.cascade(), simulated=simulated)

    released = released_columns(simulated=simulated)
    assert header[: len(released)] == released


def test_the_column_of_a_limit_keeps_its_place(simulated):
    limit = {"name": "nodes", "series": "nodes_not_ready", "max": 0}
    header, _ = columns_of_run(histories.baseline().asking(limits=[limit]), simulated=simulated)

    released = released_columns(simulated=simulated, limits=["limit nodes"])
    assert header[: len(released)] == released


def test_a_new_figure_becomes_the_last_column(simulated, monkeypatch):
    figure = Figure("made up", "made_up", "", lambda verdict: len(verdict.links))
    figures = (*APPENDED_CSV_FIGURES, figure)
    monkeypatch.setattr("lab.report.sweep.tables.APPENDED_CSV_FIGURES", figures)

    header, row = columns_of_run(histories.cascade(), simulated=simulated)

    released = released_columns(simulated=simulated)
    assert header[: len(released)] == released
    assert header[-1] == "made_up"
    assert row[-1] == "11"

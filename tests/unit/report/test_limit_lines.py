"""The result of a run begins with one short line for each limit."""

import io

import pytest
from rich.console import Console

from lab.backends.judging import JudgedRun
from lab.core import screen
from lab.live.console import terminal
from tests.support.histories import baseline, cascade

LIMITS = [
    {"name": "median", "series": "request_latency_ms_p50", "max": 2000},
    {"name": "users' p99", "series": "request_latency_ms_p99", "max": 500},
    {"name": "phantoms", "series": "gossip_fp", "max": 1},
]
MARKED = [
    "  ✓ median      request_latency_ms_p50 8 ms (at most 2 s)",
    "  ✗ users' p99  request_latency_ms_p99 >10 s (at most 500 ms)",
    "  ? phantoms    gossip_fp not measured (at most 1)",
]


def printed(folder, story, limits, *, on_terminal):
    console = terminal()
    console.rich = Console(
        file=io.StringIO(),
        force_terminal=on_terminal,
        force_interactive=on_terminal,
        color_system=None,
        soft_wrap=True,
    )
    run = JudgedRun(folder, *story.asking(limits=limits).judged())
    run.print_result(console)
    run.print_paths(console)
    return console.rich.file.getvalue().replace("\u00a0", " ").splitlines()


@pytest.mark.parametrize("on_terminal", [True, False])
def test_the_limits_follow_the_headline_and_only_a_pipe_has_their_long_lines(tmp_path, on_terminal):
    lines = printed(tmp_path, baseline(), LIMITS, on_terminal=on_terminal)
    assert lines[2:5] == MARKED
    long_lines = [line.partition(",")[0] for line in lines if line.startswith("  limit ")]
    assert long_lines == (
        []
        if on_terminal
        else ["  limit median: kept", "  limit users' p99: broken", "  limit phantoms: unknown"]
    )


def test_a_dozen_limits_with_odd_names_fit_one_screen(tmp_path):
    limits = [{**LIMITS[0], "name": f"[red]{number}\n\x1b[2J" + "x" * 200} for number in range(12)]
    lines = printed(tmp_path, cascade(), limits, on_terminal=True)
    marked = [line for line in lines if line.startswith("  ✓ [red]")]
    assert [line.endswith("8 ms (at most 2 s)") for line in marked] == [True] * 12
    assert "\x1b" not in "".join(lines)
    assert len(lines) <= screen.LINES

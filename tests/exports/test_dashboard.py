"""Validates the dashboard with Grafana's own types, and the metrics endpoint with promtool."""

import json
from pathlib import Path
from typing import Any

import pytest

from lab.report.exports.dashboard import stored_run_dashboard
from lab.report.exports.openmetrics import prometheus_text
from lab.report.exports.stored import StoredRun
from lab.report.serve.live_metrics import LiveMetrics, no_active_run_metrics
from lab.report.template import TEMPLATE_FOLDER
from tests.exports.test_accepted import NEEDS_PROMTOOL, ran
from tests.support import histories

DATA_SOURCE_FIELDS = [".annotations.list[0].step", ".annotations.list[0].titleFormat"]
"""Grafana's Prometheus data source reads these from an annotation, but the dashboard's schema does not list them."""


def lost(given: Any, kept: Any, place: str = "") -> list[str]:
    """Yield the places where Grafana's types dropped or changed a value of `given`, such as an unknown field."""
    if isinstance(given, dict) and isinstance(kept, dict):
        return [
            found
            for name, value in given.items()
            for found in lost(value, kept.get(name, "nothing"), f"{place}.{name}")
        ]
    if isinstance(given, list) and isinstance(kept, list) and len(given) == len(kept):
        return [
            found
            for number, pair in enumerate(zip(given, kept, strict=True))
            for found in lost(*pair, f"{place}[{number}]")
        ]
    return [] if given == kept else [place]


def through_grafana(board: dict[str, Any]) -> Any:
    """Read and write the dashboard with the types that Grafana generates from its schema."""
    dashboard = pytest.importorskip(
        "grafana_foundation_sdk.models.dashboard", reason="uv sync --group formats"
    )
    encoder = pytest.importorskip("grafana_foundation_sdk.cog.encoder")
    return json.loads(
        encoder.JSONEncoder(sort_keys=True).encode(dashboard.Dashboard.from_json(board))
    )


@pytest.fixture
def board() -> dict[str, Any]:
    return json.loads((TEMPLATE_FOLDER / "dashboard.json").read_text(encoding="utf-8"))  # type: ignore[no-any-return]


def test_grafanas_own_types_know_every_field_of_the_dashboard(board: dict[str, Any]) -> None:
    assert lost(board, through_grafana(board)) == DATA_SOURCE_FIELDS


def test_grafanas_own_types_know_every_field_of_an_exported_dashboard() -> None:
    board = json.loads(stored_run_dashboard(StoredRun("x", *histories.baseline().judged())))
    assert lost(board, through_grafana(board)) == DATA_SOURCE_FIELDS


def test_the_check_finds_a_field_that_grafana_does_not_know(board: dict[str, Any]) -> None:
    board["panels"][0]["gridPos"]["width"] = 3
    board["refreshing"] = "5s"
    assert lost(board, through_grafana(board)) == [
        *DATA_SOURCE_FIELDS,
        ".panels[0].gridPos.width",
        ".refreshing",
    ]


@NEEDS_PROMTOOL
@pytest.mark.parametrize("running", [True, False])
def test_promtool_accepts_the_metrics_endpoint(running: bool, tmp_path: Path) -> None:
    newest = LiveMetrics("20260115T093000Z-cascade")
    newest.observe(event for event in histories.cascade().history().events if event.kind != "end")
    text = prometheus_text(
        newest.metric_families() if running else no_active_run_metrics()
    ).decode()
    checked = ran("promtool", "check", "metrics", cwd=tmp_path, input=text)
    assert (checked.returncode, checked.stdout, checked.stderr) == (0, "", "")

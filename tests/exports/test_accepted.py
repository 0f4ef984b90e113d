"""Tests each export with the program that reads it. The group `formats` and scripts/readers install these; missing ones are skipped."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from prometheus_client.openmetrics.parser import text_string_to_metric_families

from lab.experiments.load import load_experiment
from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from tests.support import histories

JUNIT_SCHEMA = Path(__file__).parents[1] / "data" / "junit" / "junit-10.xsd"
NEEDS_PROMTOOL = pytest.mark.needs("promtool")


@pytest.fixture(scope="module", params=["baseline", "cascade", "unknown"])
def stored(request: pytest.FixtureRequest) -> StoredRun:
    return StoredRun(
        f"20260115T093000Z-{request.param}", *getattr(histories, request.param)().judged()
    )


@pytest.fixture
def cascade() -> StoredRun:
    return StoredRun("20260115T093000Z-cascade", *histories.cascade().judged())


def write(run: StoredRun, form: str, folder: Path) -> Path:
    for name, content in EXPORTERS_BY_FORMAT[form](run).items():  # type: ignore[index]
        (folder / name).write_bytes(content)
    return folder


def ran(*command: object, cwd: Path, **more: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        list(map(str, command)),
        cwd=cwd,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
        **more,
    )  # type: ignore[call-overload,no-any-return]


def test_junit_is_valid_for_jenkins(stored: StoredRun) -> None:
    etree = pytest.importorskip("lxml.etree", reason="uv sync --group formats")
    schema = etree.XMLSchema(etree.parse(JUNIT_SCHEMA))
    report = etree.fromstring(EXPORTERS_BY_FORMAT["junit"](stored)["junit.xml"])
    assert schema.validate(report), schema.error_log
    report[0].set("tests_", "1")
    assert not schema.validate(report)


@NEEDS_PROMTOOL
def test_promtool_accepts_the_summary(stored: StoredRun, tmp_path: Path) -> None:
    text = (write(stored, "openmetrics", tmp_path) / "summary.txt").read_text(encoding="utf-8")
    checked = ran("promtool", "check", "metrics", cwd=tmp_path, input=text)
    assert (checked.returncode, checked.stdout, checked.stderr) == (0, "", "")


@NEEDS_PROMTOOL
def test_prometheus_backfills_the_series(cascade: StoredRun, tmp_path: Path) -> None:
    write(cascade, "openmetrics", tmp_path)
    made = ran(
        "promtool",
        "tsdb",
        "create-blocks-from",
        "openmetrics",
        "series.txt",
        "blocks",
        cwd=tmp_path,
    )
    assert made.returncode == 0, made.stderr
    (tmp_path / "blocks" / "wal").mkdir()
    dumped = ran(
        "promtool",
        "tsdb",
        "dump",
        "blocks",
        "--match={__name__='cascade_lab_nodes_not_ready'}",
        cwd=tmp_path,
    )
    assert dumped.returncode == 0, dumped.stderr
    assert len(dumped.stdout.splitlines()) == len(cascade.history.samples("nodes_not_ready"))


def test_the_parser_of_prometheus_client_reads_back_what_was_written(cascade: StoredRun) -> None:
    files = EXPORTERS_BY_FORMAT["openmetrics"](cascade)
    families = {
        family.name: family
        for family in text_string_to_metric_families(files["series.txt"].decode())
    }
    counter = families["cascade_lab_evictions"]
    assert (counter.type, counter.samples[-1].value) == ("counter", 40.0)
    assert {
        family.name for family in text_string_to_metric_families(files["summary.txt"].decode())
    } >= {"cascade_lab_link_peak"}


@pytest.fixture
def parquet(cascade: StoredRun, tmp_path: Path) -> str:
    pytest.importorskip("pyarrow", reason="uv sync --extra export")
    return str(write(cascade, "parquet", tmp_path) / "series.parquet")


def test_pandas_opens_the_series(cascade: StoredRun, parquet: str) -> None:
    pandas = pytest.importorskip("pandas", reason="uv sync --group formats")
    frame = pandas.read_parquet(parquet)
    assert list(frame.columns) == ["at_s", "series", "target", "value", "reason", "late", "world"]
    assert len(frame) == sum(1 for _ in cascade.samples())
    asked = frame[frame["series"] == "kafka_answer_ms"]
    assert asked["value"].isna().sum() == sum(
        sample.value is None for sample in cascade.history.samples("kafka_answer_ms")
    )


def test_polars_opens_the_series(cascade: StoredRun, parquet: str) -> None:
    polars = pytest.importorskip("polars", reason="uv sync --group formats")
    frame = polars.read_parquet(parquet)
    top = frame.filter(polars.col("series") == "evictions_total")["value"].max()
    assert (frame.height, top) == (sum(1 for _ in cascade.samples()), 40.0)


def test_duckdb_opens_the_series(cascade: StoredRun, parquet: str) -> None:
    duckdb = pytest.importorskip("duckdb", reason="uv sync --group formats")
    rows = duckdb.sql(
        f"select target, count(*), max(value) from '{parquet}' where series = 'lease_gap_s' group by target order by target"
    ).fetchall()
    assert [row[0] for row in rows] == sorted(histories.NODES)
    assert {row[1] for row in rows} == {
        len(cascade.history.samples("lease_gap_s", histories.NODES[0]))
    }


def test_the_parquet_file_says_which_run_it_is(parquet: str) -> None:
    metadata = pytest.importorskip("pyarrow.parquet").read_schema(parquet).metadata
    assert metadata[b"run"] == b"20260115T093000Z-cascade"
    assert json.loads(metadata[b"experiment"])["name"] == "cascade"


def chaos(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    pytest.importorskip("chaoslib", reason="uv sync --group formats")
    scripts = Path(sys.executable).parent
    environment = {
        **os.environ,
        "PATH": f"{folder}:{scripts}:{os.environ.get('PATH', '')}",
        "HOME": str(folder),
        "CHAOSTOOLKIT_NO_CHECK": "1",
    }
    return ran(scripts / "chaos", "--no-version-check", *arguments, cwd=folder, env=environment)


def test_chaos_toolkit_validates_the_experiment(stored: StoredRun, tmp_path: Path) -> None:
    write(stored, "chaostoolkit", tmp_path)
    checked = chaos(tmp_path, "validate", "experiment.json")
    assert checked.returncode == 0, checked.stdout + checked.stderr
    assert "experiment syntax and semantic look valid" in checked.stdout + checked.stderr


def test_the_journal_has_the_shape_of_one_that_chaos_run_writes(
    stored: StoredRun, tmp_path: Path
) -> None:
    nothing = {"type": "process", "path": sys.executable, "arguments": "-V"}
    probe = {"type": "probe", "name": "a probe", "tolerance": 0, "provider": nothing}
    experiment = {
        "title": "none",
        "description": "none",
        "steady-state-hypothesis": {"title": "none", "probes": [probe]},
        "method": [{"type": "action", "name": "an action", "provider": nothing}],
    }
    (tmp_path / "own.json").write_text(json.dumps(experiment), encoding="utf-8")
    assert chaos(tmp_path, "run", "own.json").returncode == 0
    theirs = json.loads((tmp_path / "journal.json").read_text(encoding="utf-8"))
    ours = json.loads(EXPORTERS_BY_FORMAT["chaostoolkit"](stored)["journal.json"])
    assert set(ours) == set(theirs)
    assert set(ours["run"][0]) == set(theirs["run"][0])
    assert set(ours["steady_states"]["before"]["probes"][0]) == set(
        theirs["steady_states"]["before"]["probes"][0]
    )


@pytest.mark.parametrize("code", [0, 1])
def test_chaos_run_deviates_if_the_labs_run_fails(
    stored: StoredRun, tmp_path: Path, code: int
) -> None:
    write(stored, "chaostoolkit", tmp_path)
    (tmp_path / "lab").write_text(
        f"""#!/bin/sh\n[ "$1" = run ] && exit {code}\necho '"open_faults": []'\n""",
        encoding="utf-8",
    )
    (tmp_path / "lab").chmod(0o755)
    assert chaos(tmp_path, "run", "experiment.json").returncode == code
    assert json.loads((tmp_path / "journal.json").read_text(encoding="utf-8"))["deviated"] == bool(
        code
    )
    assert not list(tmp_path.glob(".lab-run-*"))


def test_the_lab_reads_its_own_experiment_back(stored: StoredRun, tmp_path: Path) -> None:
    write(stored, "chaostoolkit", tmp_path)
    name = f"{stored.verdict.experiment}.yaml"
    read_back = load_experiment(str(tmp_path / name), []).model_dump(mode="json")
    for part in ("workload", "shape", "kubernetes", "expected"):  # newer fields have their defaults
        read_back[part] = {key: read_back[part][key] for key in stored.experiment[part]}
    assert {key: read_back[key] for key in stored.experiment} == stored.experiment

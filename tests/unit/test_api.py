"""`lab.api` and the pytest plugin work as documented, on stored and on simulated runs."""

import subprocess
import sys
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest

from lab import api
from lab.adapters.kubeconfig import Context
from lab.backends.existing import remote, runner
from lab.backends.judging import JudgedRun
from tests.support import histories

pytest_plugins = "pytester"
SHORT = {"steady_s": 12, "outage_s": 12, "faults.0.heal_at_s": 12, "flood_s": 10, "recovery_s": 60}


@pytest.fixture
def stored(tmp_path: Path) -> Path:
    return histories.store(histories.cascade().history(), tmp_path / "run")


def test_a_stored_run_gives_its_verdict_links_and_series(stored: Path) -> None:
    run = api.open_run(stored)
    assert run.verdict.verdict == "deviated"
    assert run.links[3].status == "fired"
    servers = run.series("consul_read_ms")
    one = next(iter(servers.values()))
    assert one.at_s.shape == one.value.shape
    assert one.at_s.dtype == one.value.dtype == np.float64
    assert (np.diff(one.at_s) >= 0).all()
    assert np.nanmax(one.value) > 10 * np.nanmedian(one.value[one.at_s < run.links[0].fired_at_s])
    assert not run.report.exists(), "opening a run writes nothing"
    with pytest.raises(KeyError, match=r"there are .*consul_read_ms"):
        run.series("consul_read")


def test_a_stored_shipper_test_is_also_a_sequence() -> None:
    judged = api.open_run(Path(__file__).parents[1] / "data" / "recorded" / "shipper-test-format-1")
    folder, test, scorecard = judged
    assert (
        (judged[0], judged[1:])
        == (folder, (test, scorecard))
        == (judged.folder, (judged.test, judged.scorecard))
    )


def test_a_missing_sample_is_not_a_number(stored: Path) -> None:
    run = api.open_run(stored)
    missing = sum(event["value"] is None for event in run.history.events_of("sample"))
    values = [one.value for name in run.series_names() for one in run.series(name).values()]
    assert missing > 0
    assert sum(int(np.isnan(each).sum()) for each in values) == missing


@pytest.mark.slow
def test_all_series_make_a_data_frame(stored: Path) -> None:
    pytest.importorskip("pandas", reason="uv sync --group formats")
    run = api.open_run(stored)
    frame = run.frame("consul_read_ms", "node_cpu_cores")
    assert list(frame.columns) == ["at_s", "series", "target", "value", "reason"]
    assert set(frame["series"]) == {"consul_read_ms", "node_cpu_cores"}
    reads = run.frame("kafka_answer_ms")
    assert set(reads[reads["value"].isna()]["reason"]) == {"timed out after 2 s"}


def test_computed_series_are_there_if_their_sources_were_measured(stored: Path) -> None:
    run = api.open_run(stored)
    assert run.series("nodes_lost")[""].value[-1] == len(run.links[3].evidence["nodes"])
    assert run.series("consul_p99_ms")[""].value.max() >= run.links[6].peak
    with pytest.raises(KeyError, match="no series 'vault_outage_s'"):
        run.series("vault_outage_s")


def test_judging_writes_the_verdict_and_the_page(stored: Path) -> None:
    run = api.judge(stored)
    assert run.report.is_file()
    assert api.Verdict.from_json((stored / "verdict.json").read_text()) == run.verdict


@pytest.mark.slow
def test_an_experiment_runs_in_the_simulator(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run = api.run("cascade", world="sim", settings=SHORT, out=tmp_path / "run")
    output = capsys.readouterr()
    assert run.folder == tmp_path / "run"
    assert run.links[0].status == "fired"
    assert (output.out, "Simulating cascade" in output.err) == ("", True)


@pytest.fixture
def started(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Record the calls that would start a cluster, or the process that removes it."""
    calls: list[str] = []
    monkeypatch.delenv("PYTEST_XDIST_WORKER", raising=False)
    monkeypatch.setattr("lab.clusters.kind.bring_up.is_up", lambda: False)
    monkeypatch.setattr("lab.clusters.kind.engine.find_running_engine", lambda: None)
    monkeypatch.setattr(
        "lab.backends.kind.local_lab._ensure_engine_and_images",
        lambda *_, **__: calls.append("cluster") or pytest.exit("it was started"),
    )
    monkeypatch.setattr(
        "lab.testing.ChildProcess",
        lambda *_, **__: calls.append("reaper") or SimpleNamespace(release=dict, code=0),
    )
    return calls


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"world": "simulated"}, r"world is 'simulated'; allowed: \"kind\" .* or \"sim\""),
        ({"images_from": "registry.example/team"}, "they are for an existing cluster"),
        ({"world": None}, "world is None; allowed"),
        ({"settings": ["workload.pods=20"]}, "settings is .* allowed: fields with values"),
        ({"settings": {"workload.pod": 20}}, "did you mean pods"),
        ({"components": "there/is/none"}, "use the component there/is/none"),
    ],
)
def test_a_wrong_argument_is_refused_before_anything_starts(
    arguments: dict[str, Any], message: str, started: list[str]
) -> None:
    with pytest.raises(api.LabError, match=message):
        api.run("cascade", **arguments)
    assert started == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("call", "message"),
    [
        ('"cascade", quiet=[3], world="simulated"', "world is 'simulated'; allowed"),
        ('"cascad", quiet=[3]', "did you mean cascade?"),
        ('"cascade", quiet=["3"]', "3: Nodes NotReady"),
        ('"cascade", quiet=[11]', "quiet is [11]; allowed"),
        ('"cascade", quiet=True', "quiet is True; allowed"),
    ],
)
def test_a_wrong_fixture_argument_is_shown_without_a_traceback(
    call: str, message: str, started: list[str], pytester: pytest.Pytester
) -> None:
    pytester.makepyfile(f"def test_remedy(cascade_lab):\n    cascade_lab({call})")
    shown = pytester.runpytest_inprocess("-p", "no:cacheprovider").stdout.str()
    assert message in shown
    assert "lab/" not in shown, "no code of the lab"
    assert started == []


def test_the_first_test_on_containers_says_how_long_it_takes(
    started: list[str], pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("lab.images.state.missing_image_share", lambda **_: 1.0)
    pytester.makepyfile('def test_remedy(cascade_lab):\n    cascade_lab("cascade", quiet=[3])')
    shown = pytester.runpytest_inprocess("-p", "no:cacheprovider").stdout.str()
    assert "up to 13 minutes on 2 cores, because images must be pulled or built first" in shown
    assert started == ["reaper", "cluster"]


@pytest.mark.slow
def test_the_api_and_the_plugin_run_on_an_existing_cluster(
    stored: Path, started: list[str], pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    installs, expected = [], []
    monkeypatch.setattr(
        "lab.adapters.kubeconfig.resolve_context",
        lambda name, _: Context(name, "/kubeconfig", "https://127.0.0.1:1"),
    )
    monkeypatch.setattr(remote, "deployed", lambda target, *_: nullcontext(installs.append(target)))
    monkeypatch.setattr(
        runner,
        "run",
        lambda _, experiment, *__: expected.append(experiment.expected) or JudgedRun.read(stored),
    )
    api.run("cascade", context="staging", images_from="registry.example/team")
    pytester.makepyfile(
        'def test_remedy(cascade_lab):\n    cascade_lab("cascade", quiet=[3], context="other")'
    )
    pytester.runpytest_inprocess("-p", "no:cacheprovider")
    assert [(target.context.name, target.registry) for target in installs] == [
        ("staging", "registry.example/team"),
        ("other", ""),
    ]
    assert ([each.verdict for each in expected], started) == (["held", "held"], [])


@pytest.mark.slow
def test_a_users_test_passes_or_fails_by_the_links_that_it_names(tmp_path: Path) -> None:
    (tmp_path / "test_remedy.py").write_text(
        f"SHORT = {SHORT!r}\n"
        "def test_calm(cascade_lab):\n"
        "    run = cascade_lab('baseline', quiet=[3, 4, 6], world='sim', settings={'steady_s': 12, 'recovery_s': 60})\n"
        "    assert run.links[4].status == 'quiet'\n"
        "def test_kafka(cascade_lab):\n"
        "    cascade_lab('cascade', quiet=[0, 4], world='sim', settings=SHORT)\n"
    )
    ran = subprocess.run(
        [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=False,
    )
    assert "1 failed, 1 passed" in ran.stdout, ran.stdout + ran.stderr
    assert "links that must stay quiet fired: 0 (Kafka away)" in ran.stdout
    assert "link 4  Pods evicted" in ran.stdout
    page = ran.stdout.partition("\nreport: /")[2].splitlines()[0]
    assert Path(f"/{page}").is_file()


def test_a_pytest_that_does_not_use_the_plugin_imports_nothing_for_it() -> None:
    heavy = "{'numpy', 'pydantic', 'rich', 'typer', 'docker', 'lab.api'}"
    command = f"import lab.pytest_plugin, sys; sys.exit(str({heavy} & set(sys.modules)) if {heavy} & set(sys.modules) else 0)"
    ran = subprocess.run(
        [sys.executable, "-c", command], capture_output=True, text=True, check=False
    )
    assert (ran.returncode, ran.stderr) == (0, "")


@pytest.mark.slow
def test_the_fixture_takes_fixes_and_a_file_with_only_limits(pytester: pytest.Pytester) -> None:
    limits = "limits: [{name: reads, series: consul_read_ms, max: %s}]"
    header = "name: own\ntitle: Own\nhypothesis: It holds.\nsteady_s: 12\nrecovery_s: 60\n"
    pytester.makefile(".yaml", kept=header + limits % 5000, broken=header + limits % 0.001)
    pytester.makepyfile(
        "def test_kept(cascade_lab):\n"
        "    cascade_lab('kept.yaml', world='sim')\n"
        "    cascade_lab('kept.yaml', quiet=[3], world='sim')\n"
        "def test_broken(cascade_lab):\n"
        "    cascade_lab('broken.yaml', world='sim')\n"
        "def test_fix(cascade_lab):\n"
        "    run = cascade_lab('cascade', fixes=['kubelet-weight'], world='sim')\n"
        "    assert run.fix_effect()\n"
        "def test_a_collapse_is_no_pass(cascade_lab):\n"
        "    cascade_lab('cascade', world='sim')\n"
    )
    result = pytester.runpytest_inprocess("-p", "no:cacheprovider")
    result.assert_outcomes(passed=2, failed=2)
    assert "the limit reads was broken" in result.stdout.str()
    assert "cascade expects a failure, so name quiet links or fixes" in result.stdout.str()

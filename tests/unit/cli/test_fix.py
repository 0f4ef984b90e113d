"""`--fix` expects the platform to hold, keeps the caps of a run without the fix, and claims only what the two runs show."""

import json
import re
import shlex
import shutil
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.backends.dispatch import refuse_unsupported
from lab.backends.judging import JudgedRun
from lab.core.errors import Refused
from lab.core.nodes import KUBELET, PODS_SLICE, RUNTIME
from lab.core.paths import project
from lab.experiments.fixes import FIXES
from lab.experiments.load import load_experiment, read_source
from lab.history.history import History
from lab.platform.weights import cpu_weights
from lab.report.fix_effect import describe_effect
from lab.runner.folder import write_experiment
from lab.sizing.corrections import Corrections
from lab.studies.control import extend_to_outlast, find_control
from lab.studies.fix import FixTest, arms_with_fixes
from tests.support import histories
from tests.support.command_line import SET_SHORT
from tests.unit.cli.fake_backends import HELD, LOST, STAGING, unknown

STEADY_FOR_ALL_LINKS = ("--set", "steady_s=20")


def store_run(folder, experiment, verdict, age=timedelta(0), **header):
    folder.mkdir(parents=True)
    write_experiment(folder, experiment)
    started = (datetime.now(UTC) - age).isoformat()
    opening = {
        "seq": 0,
        "at_s": 0,
        "kind": "run",
        "cause": None,
        "experiment": experiment.model_dump(mode="json"),
        "started_utc": started,
    }
    (folder / "history.jsonl").write_text(json.dumps(opening | header) + "\n")
    (folder / "verdict.json").write_text(verdict.to_json())


@pytest.fixture
def runs(monkeypatch):
    """Replace runs on kind. The platform collapses unless it is expected to hold."""
    made = []

    def run(experiment, _world, out, *_, own_shipper, sizing_to_follow=None, has_next_run=False):
        caps_of = sizing_to_follow and sizing_to_follow.folder
        has_control = "--fix" in sys.argv and "--context" not in sys.argv
        assert has_next_run == (caps_of is None and has_control), (
            "only a comparison made for a fix has a next run"
        )
        story = (
            histories.baseline() if experiment.expected.verdict == "held" else histories.cascade()
        )
        folder = out or Path("runs", str(len(made)))
        store_run(folder, experiment, story.verdict())
        made.append((experiment.workload.shipper, caps_of))
        return JudgedRun(folder, *story.judged())

    monkeypatch.setattr("lab.images.state.missing_image_share", lambda: 0.0)
    monkeypatch.setattr("lab.backends.dispatch.run_experiment", run)
    monkeypatch.setattr(
        "lab.studies.single_run.inherit_sizing",
        lambda folders, *_, **__: SimpleNamespace(folder=folders[0]),
    )
    monkeypatch.setattr(
        "lab.backends.judging.JudgedRun.read",
        lambda folder: JudgedRun(folder, *histories.cascade().judged()),
    )
    return made


@pytest.mark.parametrize("name", FIXES)
def test_every_built_in_fix_changes_the_experiment_and_expects_it_to_hold(name):
    fixed = FixTest.load(read_source("cascade"), [], [name.upper()]).fixed
    assert (fixed.expected.verdict, fixed.expected.links, fixed.expected.backlog_may_grow) == (
        "held",
        [],
        False,
    )
    assert all(
        (Path(__file__).parents[3] / folder / "kustomization.yaml").is_file()
        for folder in fixed.components
    )


def test_fixes_add_to_each_other_and_to_the_components_of_the_experiment(tmp_path):
    (mine := tmp_path / "my fix, v2").mkdir()
    fixed = FixTest.load(
        read_source("cascade"),
        ["components=[first]", "expected.links=[0]"],
        ["agent-gc", "rsyslog", str(mine)],
    ).fixed
    assert fixed.components == ["first", "manifests/mitigations/agent-gc", str(mine)]
    assert (fixed.workload.shipper, fixed.expected.links) == ("rsyslog", [0])


def test_an_unknown_name_lists_the_fixes_and_a_fix_without_effect_is_refused(lab):
    answer = lab("run", "cascade", "--fix", "sidecar-limt")
    assert (answer.code, "did you mean sidecar-limit?" in answer.text) == (2, True)
    assert all(name in answer.text for name in FIXES)
    assert (
        "already has this fix"
        in lab("run", "cascade", "--fix", "rsyslog", "--set", "workload.shipper=rsyslog").text
    )


@pytest.mark.slow
def test_the_first_fix_makes_the_run_without_it_and_later_ones_reuse_its_caps(lab, runs):
    answer = lab("run", "cascade", "--fix", "rsyslog")
    assert answer.code == lab("run", "cascade", "--fix", "vault-raft").code == 0
    assert runs == [
        ("kafka-python", None),
        ("rsyslog", Path("runs/0")),
        ("kafka-python", Path("runs/0")),
    ]
    last = answer.text[answer.text.index("rsyslog prevented the collapse: links ") :]
    assert all(
        words in last
        for words in ("with the fix", "lines lost", "lines still waiting", "a kill loses the lines")
    )


@pytest.mark.slow
def test_terminal_and_report_of_a_fix_lead_to_the_diff_while_both_runs_exist(lab, runs):
    assert "lab diff runs/0 runs/1" in lab("run", "cascade", "--fix", "rsyslog").text
    assert "<code>lab diff runs/0 runs/1</code>" in Path("runs/1/report.html").read_text(
        encoding="utf-8"
    )

    shutil.rmtree("runs/0")
    assert "lab diff" not in lab("judge", "runs/1").text


@pytest.mark.slow
def test_another_quota_multiple_reuses_the_run_without_the_fix_and_the_simulator_refuses_a_quota(
    lab, runs
):
    assert lab("run", "cascade", "--fix", "broker-quota").code == 0
    assert (
        lab("run", "cascade", "--fix", "broker-quota", "--set", "kafka.quota_multiple=3").code == 0
    )
    assert [caps_of for _, caps_of in runs] == [None, Path("runs/0"), Path("runs/0")]
    assert (
        FixTest.load(
            read_source("cascade"), ["kafka.quota_multiple=3"], ["broker-quota"]
        ).fixed.kafka.quota_multiple
        == 3
    )
    answer = lab("run", "cascade", "--fix", "broker-quota", "--world", "sim")
    assert (answer.code, "simulate kafka.quota" in answer.text) == (2, True)


def test_the_run_of_make_cascade_is_the_comparison_and_the_time_is_said_first(lab, runs):
    assert lab("run", "cascade", "--stop-early").code == 0
    answer = lab("run", "cascade", "--fix", "broker-quota")
    assert [caps_of for _, caps_of in runs] == [None, Path("runs/0")]
    assert re.match(
        r"This takes about 1\d minutes. The fix is compared with runs/0",
        answer.text.splitlines()[2],
    )


@pytest.mark.parametrize(
    ("settings", "recovery_s_min"), [((), 120), (("--set", "recovery_s_min=200"), 200)]
)
def test_a_fix_that_stops_early_must_outlast_the_run_without_it(
    lab, runs, monkeypatch, settings, recovery_s_min
):
    monkeypatch.setattr(
        "lab.studies.control.History.read", lambda _: histories.cascade().history()
    )  # Its recovery phase lasts 120 s.
    answer = lab("run", "cascade", "--fix", "broker-quota", "--stop-early", *settings)
    unfixed, fixed = (
        json.loads(Path(f"runs/{number}/experiment.json").read_bytes()) for number in (0, 1)
    )
    assert answer.code == 0
    assert (unfixed["stop_early"], fixed["stop_early"], fixed["recovery_s_min"]) == (
        True,
        True,
        recovery_s_min,
    )


def test_kubelet_weight_leaves_each_service_a_quarter_and_changes_nothing_else():
    test = FixTest.load(read_source("cascade"), [], ["kubelet-weight"])
    weights = cpu_weights(test.fixed.shape.pods_weight)
    for service in (KUBELET, RUNTIME):
        assert weights[service] / (weights[service] + weights[PODS_SLICE]) == 0.25
    assert test.fixed.shape.model_copy(update={"pods_weight": 120}) == test.unfixed.shape
    assert test.fixed.workload == test.unfixed.workload


def test_a_fix_without_a_run_to_outlast_runs_in_full():
    fixed = FixTest.load(read_source("cascade"), ["stop_early=true"], ["no-eviction"]).fixed
    assert extend_to_outlast(fixed, []).recovery_s_min == fixed.recovery_s


def test_a_fix_on_an_existing_cluster_announces_its_full_length(lab, runs, monkeypatch):
    monkeypatch.setattr("lab.adapters.kubeconfig.resolve_context", lambda *_: STAGING)
    stop_early = ("--stop-early", "--set", "recovery_s_min=0")
    answer = lab("run", "cascade", "--fix", "rsyslog", "--context", "staging", *stop_early)

    stored = json.loads(Path("runs/0/experiment.json").read_bytes())
    assert stored["recovery_s_min"] == stored["recovery_s"]
    assert "This run of cascade takes about 12 minutes." in answer.text
    assert "stop early" not in answer.text


def test_a_taken_folder_is_refused_before_any_run(lab, runs):
    Path("taken").mkdir()
    Path("taken/file").touch()
    assert (lab("run", "cascade", "--fix", "rsyslog", "--out", "taken").code, runs) == (2, [])


def test_only_a_recent_conclusive_run_of_the_same_files_on_kind_is_compared(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.conf").write_text("[SERVICE]\n")
    changes = ["workload.shipper=fluent-bit", "workload.shipper_config=mine.conf"]
    test = FixTest.load(read_source("cascade"), changes, ["vault-raft"])
    store_run(Path("runs/old"), test.unfixed, LOST, timedelta(hours=2))
    store_run(Path("runs/unknown"), test.unfixed, unknown(LOST))
    doubted = LOST.model_copy(update={"as_expected": False, "expectation_unknown": True})
    store_run(Path("runs/doubted"), test.unfixed, doubted)
    store_run(Path("runs/simulated"), test.unfixed, LOST, started_utc=None)
    store_run(Path("runs/remote"), test.unfixed, LOST, host={"server": "https://127.0.0.1:1"})
    store_run(Path("runs/shorter"), test.unfixed.model_copy(update={"recovery_s": 100.0}), LOST)
    store_run(Path("runs/other"), load_experiment("cascade"), LOST)
    assert find_control(test.unfixed, None) is None
    store_run(Path("runs/good"), test.unfixed, LOST)
    assert find_control(test.unfixed, None) == Path("runs/good")
    Path("mine.conf").write_text("[SERVICE]\n    flush 5\n")
    assert find_control(test.unfixed, None) is None


@pytest.mark.parametrize(
    ("name", "links"),
    [("cascade", list(range(3, 11))), ("log-loss", [3, 4, 10]), ("domino", [3, 6, 7, 8, 9])],
)
def test_a_fix_must_keep_all_links_of_the_platform_quiet_in_a_run_and_in_a_sweep(name, links):
    source = read_source(name)
    arm = arms_with_fixes(source, [], [], ["slow-eviction"])[1].partition(": ")[2]
    assert FixTest.load(source, [], ["slow-eviction"]).fixed.hypothesis_links == links
    assert load_experiment(source, shlex.split(arm)).hypothesis_links == links


def test_a_run_that_the_lab_adapted_to_the_machine_is_compared(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    test = FixTest.load(read_source("cascade"), [], ["sidecar-limit"])
    fewer = {"workload.pods": 10, "workload.requests_per_s": 4.0}
    store_run(
        Path("runs/adapted"),
        Corrections(values=fewer | {"shape.cap_multiple": 2.1}).apply(test.unfixed),
        LOST,
    )
    assert (
        find_control(test.unfixed, None) is None
    )  # Without a record of corrections, the user chose these values.
    settings = {
        "caps": {"app_cap_cores": 0.1, "core_cap_cores": 0.5},
        "corrections": fewer | {"shape.cap_multiple": 2.1},
    }
    with Path("runs/adapted/history.jsonl").open("a") as history:
        history.write(
            json.dumps(
                {
                    "seq": 1,
                    "at_s": 30,
                    "cause": None,
                    "kind": "phase",
                    "phase": "steady",
                    "state": "end",
                    "settings": settings,
                }
            )
            + "\n"
        )
    assert find_control(test.unfixed, None) == Path("runs/adapted")


@pytest.mark.parametrize(
    ("fixed", "unfixed", "words"),
    [
        ([HELD], [HELD], "but also without it"),
        ([HELD], [], "the fix may not be the reason"),
        ([HELD], [unknown(LOST)], "the fix may not be the reason"),
        ([unknown(HELD)], [LOST], "It is not known"),
        (
            [histories.with_link(LOST, 6, status="quiet")],
            [LOST],
            "did not prevent the collapse: links 0 to 5 and 10 fired.",
        ),
        (
            [HELD] * 2,
            [LOST] * 2,
            "do not show that it helps: the platform held in 2 of 2 (15 to 100 %)",
        ),
        ([HELD] * 5, [LOST] * 5, "it prevented the collapse"),
    ],
)
def test_the_result_claims_only_what_the_runs_show(fixed, unfixed, words):
    assert words in describe_effect("it", fixed, unfixed)


@pytest.mark.slow
@pytest.mark.parametrize(("cpu", "code"), [("2m", 1), ("15m", 0)])
def test_a_limit_below_the_shippers_need_fails_although_the_nodes_hold(lab, cpu, code):
    shutil.copytree(project() / "manifests/mitigations/sidecar-limit", "limit")
    patch = Path("limit/logger.yaml")
    patch.write_text(re.sub(r"cpu: \d+m", f"cpu: {cpu}", patch.read_text()))
    answer = lab(
        "run", "cascade", "--world", "sim", *SET_SHORT, *STEADY_FOR_ALL_LINKS, "--fix", "limit"
    )
    assert (
        answer.code,
        "verdict held" in answer.text,
        "The fix fails nevertheless" in answer.text,
    ) == (code, True, code == 1), answer.text


@pytest.mark.slow
def test_the_command_in_a_simulated_run_repeats_it_with_its_file_settings_and_fix(lab):
    Path("my file.yaml").write_text(read_source("cascade").text)
    answer = lab(
        "run",
        "my file.yaml",
        "--world",
        "sim",
        *SET_SHORT,
        *STEADY_FOR_ALL_LINKS,
        "--fix",
        "sidecar-limit",
        "--seed",
        "3",
        "--out",
        "first",
    )
    assert (answer.code, answer.text.split("\n\n")[1].startswith("Simulated: ")) == (0, True), (
        answer.text
    )
    command = History.read(Path("first/history.jsonl")).header["command"]
    assert lab(*shlex.split(command)[1:], "--out", "again").code == 0
    assert Path("again/history.jsonl").read_bytes() == Path("first/history.jsonl").read_bytes()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fix", "change", "in_common"),
    [
        ("kubelet-weight", "shape.pods_weight=3", "same CPU headroom"),
        ("sidecar-limit", "manifests/mitigations/sidecar-limit", "same CPU caps"),
    ],
)
def test_a_dry_run_names_the_change_and_what_both_runs_share(lab, fix, change, in_common):
    answer = lab("run", "cascade", "--fix", fix, "--dry-run")

    opening = " ".join(answer.text.partition("# This is only printed")[0].split())
    assert answer.code == 0
    assert change in opening
    assert in_common in opening


@pytest.mark.parametrize(
    ("name", "arguments", "need"),
    [
        ("kubelet-weight", ["log-loss"], "shape.capped"),
        ("kubelet-weight", ["cascade", "--set", "shape.capped=false"], "shape.capped"),
        ("kubelet-weight", ["cascade", "--set", "shape.pods_weight=1"], "above 3"),
        ("paced-logger", ["cascade", "--set", "workload.shipper=rsyslog"], "own sidecar"),
        ("slow-eviction", ["cascade", "--set", "kubernetes.evict_pods=false"], "evict_pods"),
        ("agent-gc", ["log-loss"], "consul_and_vault"),
        ("vault-raft", ["log-loss"], "consul_and_vault"),
    ],
)
@pytest.mark.parametrize("command", [["run"], ["sweep", "--out", "s"]], ids=["run", "sweep"])
def test_a_fix_that_would_change_nothing_is_refused(lab, runs, command, name, arguments, need):
    answer = lab(*command, *arguments, "--fix", name)
    assert (answer.code, runs) == (2, [])
    assert need in " ".join(answer.text.split())


def test_the_weights_cannot_be_tested_on_an_existing_cluster():
    fixed = FixTest.load(read_source("cascade"), [], ["kubelet-weight"]).fixed
    with pytest.raises(Refused, match="CPU weights only on its own nodes"):
        refuse_unsupported(fixed, "kind", existing_cluster=True)


def test_the_estimate_of_a_fix_includes_outlasting_its_control(lab, runs, monkeypatch):
    monkeypatch.setattr(
        "lab.studies.control.History.read",
        lambda _: SimpleNamespace(phase_span_s=lambda _: (0, 420)),
    )
    assert lab("run", "cascade").code == 0

    def minutes(*options):
        answer = lab("run", "cascade", "--fix", "kubelet-weight", *options)
        return re.search(r"This takes about (\d+) minutes", answer.text)[1]

    assert minutes("--stop-early") == minutes()

"""`lab sweep` runs every variant in every round, resumes after an interruption, and never mixes runs of different inputs."""

import json
import shutil
from pathlib import Path
from typing import Any

import pytest

from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, NotHealed
from lab.core.paths import project
from lab.experiments.load import EXPERIMENTS
from lab.runner.interrupts import Interrupted
from lab.studies.study import PLAN_FILE
from tests.support.command_line import Lab
from tests.support.histories import with_link
from tests.support.pools import pool
from tests.unit.cli.fake_backends import HELD, LOST, STAGING, FakeBackends, unknown

VERSIONS = (
    "sweep",
    "gossip-poison",
    "--vary",
    "consul.version=1.2.2,1.2.3",
    "--repeat",
    "2",
    "--out",
    "here",
)
CASCADE = ("sweep", "cascade", "--repeat", "1", "--out", "here", "--verbose")
OWN_FILE = ("sweep", "mine.yaml", "--vary", "workload.pods=10,20", "--repeat", "1", "--out", "here")


def outcome(_: str, experiment: Any) -> Verdict:
    calm_after_s = 20.0 if experiment.consul.version == "1.2.2" else 10.0
    return HELD.model_copy(
        update={"evidence": HELD.evidence.model_copy(update={"pool": pool(calm_after_s)})}
    )


@pytest.fixture
def backends(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> FakeBackends:
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    return FakeBackends(monkeypatch, outcome)


@pytest.fixture
def mine(tmp_path: Path) -> Path:
    file = tmp_path / "mine.yaml"
    file.write_text(EXPERIMENTS["cascade"].read_text().replace("name: cascade", "name: mine"))
    return file


@pytest.fixture
def component(tmp_path: Path) -> Path:
    """This component has its patch in another component beside it."""
    for name, content in (
        ("mine", "components: [../shared]"),
        ("shared", "patches: [{path: patch.yaml}]"),
    ):
        (tmp_path / name).mkdir()
        (tmp_path / name / "kustomization.yaml").write_text(
            f"apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\n{content}\n"
        )
    (tmp_path / "shared/patch.yaml").write_text(
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: app, namespace: lab},\n"
        " spec: {template: {spec: {containers: [{name: logger, resources: {limits: {cpu: 10m}}}]}}}}\n"
    )
    return tmp_path / "mine"


def folders(backends: FakeBackends) -> list[str]:
    return [run.folder for run in backends.runs]


@pytest.mark.slow
def test_every_variant_runs_in_every_round_and_has_its_own_row(
    backends: FakeBackends, lab: Lab
) -> None:
    answer = lab(*VERSIONS, "--set", "workload.agents_per_pod=5", "--verbose")
    assert answer.code == 0
    assert sorted(folders(backends)) == ["01-1.2.2", "01-1.2.3", "02-1.2.2", "02-1.2.3"]
    assert "| 1.2.2 | 2 | 50% | 20 (20 to 20) |" in answer.text
    assert "| 1.2.3 | 2 | 50% | 10 (10 to 10) |" in answer.text
    assert "run 4 of 4: consul.version=" in answer.text
    assert Path("here/runs.csv").read_text(encoding="utf-8").count("\n") == 5
    assert backends.events == ["engine", "build 2", *["run"] * 4]
    assert "lab run gossip-poison --set workload.agents_per_pod=5 --set consul.version=1.2.3" in [
        run.command for run in backends.runs
    ]


def test_the_screen_has_the_conclusion_and_only_the_figures_that_differ(
    backends: FakeBackends, lab: Lab
) -> None:
    conclusion, table, *_ = lab(*VERSIONS).text.split("\n\n")[1:]
    rows = [line.split()[-2:] for line in table.splitlines()]
    assert conclusion.startswith("There is no winner.")
    assert (rows[0], ["20", "10"] in rows) == (["1.2.2", "1.2.3"], True)
    assert all(first != second for first, second in rows[3:])


def test_report_shows_a_sweep_and_other_commands_point_to_it(backends, lab):
    result = lab(*VERSIONS).text.split("\n\n", 1)[1].partition("page: ")[0]
    Path("here/sweep.html").unlink()

    answer = lab("report", "here")
    assert (answer.code, answer.out) == (0, "here/sweep.html\n")
    assert "There is no winner" in result
    assert result in answer.text
    assert "There is no winner" in Path("here/sweep.html").read_text(encoding="utf-8")
    for command in ("judge", "why"):
        assert "try: lab report here" in lab(command, "here").text


def test_runbooks_are_arms_like_any_other(lab: Lab) -> None:
    common = ("--repeat", "2", "--out", "here", "--dry-run")
    planned = lab("sweep", "rehearsal", "--runbook", "add-app-cpu", *common)
    assert (planned.code, "add-app-cpu" in planned.text) == (0, True)
    varied = ("--vary", "recovery_s=200,300", "--seed", "1")
    planned = lab("sweep", "rehearsal", "--runbook", "add-app-cpu", *varied, *common)
    assert (planned.code, "2 rounds of 4 variants" in planned.text) == (0, True)
    held = lab("sweep", "rehearsal", "--runbook", "add-app-cpu", "--set", "hold=true", *common)
    assert (held.code, "--set hold=false" in held.text) == (2, True)


@pytest.mark.slow
def test_the_runs_of_a_round_have_equal_caps_unless_they_change_only_the_shape(
    backends: FakeBackends, lab: Lab
) -> None:
    arms = (
        "--arm",
        "few: workload.pods=10",
        "--arm",
        "many: workload.pods=40",
        "--arm",
        "long: workload.pods=10 outage_s=200",
    )
    shapes = (
        "--arm",
        "roomy: workload.pods=40 shape.cap_multiple=4.8",
        "--arm",
        "tight: workload.pods=10 shape.cap_multiple=1.2",
    )
    answer = lab(*CASCADE, *arms, *shapes, "--repeat", "3")
    caps = {run.folder: run.sizing for run in backends.runs}
    by_arm = {
        arm: [caps[f"0{number}-{arm}"] for number in (1, 2, 3)]
        for arm in ("few", "many", "long", "roomy", "tight")
    }
    assert by_arm == {
        "few": [1, 1, 4],
        "many": [1, 1, 4],
        "long": [1, 1, 4],
        "roomy": [2, 2, 8],
        "tight": [2, 3, 5],
    }
    assert [folders(backends)[index] for index in (0, 9, 10)] == ["01-few", "02-few", "03-few"]
    assert all(
        text in answer.text for text in ("| many | fixed | 0.1 to 0.4 |", "many has more pods")
    )
    assert 'href="01-few/report.html"' in Path("here/sweep.html").read_text(encoding="utf-8")
    assert "the folder has a different sweep" in lab(*CASCADE, *arms[:2]).text


def test_an_arm_with_the_same_steady_load_sizes_its_own_nodes_after_the_first_arm(
    backends: FakeBackends, lab: Lab
) -> None:
    assert lab(*CASCADE, "--fix", "no-eviction", "--fix", "rsyslog").code == 0
    assert {run.folder: run.sizing for run in backends.runs} == {
        "01-unchanged": 1,
        "01-no-eviction": 2,
        "01-rsyslog": 1,
    }
    assert backends.followed == [None, 0.1]


def test_a_fix_that_stops_early_outlasts_the_first_arm_in_every_round(
    backends: FakeBackends, lab: Lab
) -> None:
    assert (
        lab(*CASCADE, "--fix", "no-eviction", "--set", "stop_early=true", "--repeat", "2").code == 0
    )
    assert [run.experiment.recovery_s_min for run in backends.runs] == [None, 90, 90, None]


def test_all_arms_keep_the_caps_where_the_backlog_varies(backends: FakeBackends, lab: Lab) -> None:
    assert lab(*CASCADE, "--vary", "workload.backlog_s=300,600", "--fix", "no-eviction").code == 0
    assert [run.sizing for run in backends.runs] == [1] * 4


@pytest.mark.parametrize(("misses", "code"), [(2, 0), (3, Aborted.exit_code)])
def test_a_run_that_missed_its_multiple_is_tried_three_times(
    backends: FakeBackends, lab: Lab, misses: int, code: int
) -> None:
    backends.misses = misses
    assert (lab(*CASCADE).code, folders(backends)) == (code, ["01"] * 3)


@pytest.mark.parametrize("more", [(), ("--set", "stop_early=true")])
def test_without_a_run_of_the_first_arm_its_caps_are_measured_without_faults(
    backends: FakeBackends, lab: Lab, more
) -> None:
    backends.fails_at = 1
    lab(*CASCADE, "--fix", "rsyslog", *more)
    assert [(run.folder, run.sizing) for run in backends.runs] == [
        ("01-unchanged", 1),
        ("sizing", 2),
        ("01-rsyslog", 2),
    ]
    assert (backends.sized[1].faults, backends.sized[1].workload.shipper) == ([], "kafka-python")


def test_a_repeated_run_of_the_first_arm_keeps_the_caps_of_its_pair(
    backends: FakeBackends, lab: Lab
) -> None:
    backends.fails_at = 1
    lab(*CASCADE, "--fix", "rsyslog")
    assert lab(*CASCADE, "--fix", "rsyslog").code == 0
    assert [(run.folder, run.sizing) for run in backends.runs[2:]] == [
        ("01-rsyslog", 2),
        ("01-unchanged", 2),
    ]


def test_a_failed_run_is_renamed_and_repeated_with_the_caps_of_its_round(
    backends: FakeBackends, lab: Lab
) -> None:
    backends.fails_at = 2
    answer = lab(*VERSIONS)
    assert answer.code == Aborted.exit_code
    assert "a node is gone" in answer.text
    assert lab(*VERSIONS).code == lab(*VERSIONS).code == 0
    assert [(run.folder[:2], run.sizing) for run in backends.runs] == [
        ("01", 1),
        ("01", 1),
        ("02", 1),
        ("02", 1),
        ("01", 1),
    ]
    assert Path(f"here/broken-1-{folders(backends)[1]}/history.jsonl").exists()


def test_the_times_in_the_table_leave_out_the_preparation(backends: FakeBackends, lab: Lab) -> None:
    backends.outcome = lambda *_: with_link(HELD, 3, status="fired", fired_at_s=70.0)
    assert "| 1 of 1 (2 to 100 %), 60 s |" in lab(*CASCADE).text.replace("\u00a0", " ")


def test_a_run_with_a_truncated_verdict_is_repeated(backends: FakeBackends, lab: Lab) -> None:
    lab(*VERSIONS)
    file = Path("here", folders(backends)[0], "verdict.json")
    file.write_text(file.read_text(encoding="utf-8")[:100], encoding="utf-8")
    assert lab(*VERSIONS).code == 0
    assert folders(backends)[4:] == folders(backends)[:1]


def test_an_unknown_run_is_tried_three_times_and_again_by_the_next_command(
    backends: FakeBackends, lab: Lab
) -> None:
    backends.outcome = lambda *_: unknown(LOST) if len(backends.runs) < 5 else HELD
    answer = lab(*CASCADE)
    assert (answer.code, len(backends.runs)) == (3, 3)
    assert "| 0 | 3 | - | - | - |" in answer.text
    answer = lab(*CASCADE)
    assert (answer.code, len(backends.runs)) == (0, 5)
    assert (
        "| 1 | 4 | 1 of 1 (2 to 100 %) | 1 of 1 (2 to 100 %) | 0 of 1 (0 to 98 %) |" in answer.text
    )
    assert len(list(Path("here").glob("unknown-*-01"))) == 4


@pytest.mark.parametrize("cause", ["interrupted", "not healed"])
def test_an_interrupt_or_an_unhealed_fault_ends_the_sweep(
    backends: FakeBackends, lab: Lab, cause: str
) -> None:
    backends.fails_at = 1
    if cause == "interrupted":
        backends.error.__cause__ = Interrupted("SIGINT")
    else:
        backends.error = NotHealed("heal kill-agents", "it is active", "lab heal")
    assert (lab(*VERSIONS).code, len(backends.runs)) == (backends.error.exit_code, 1)
    assert Path("here/junit.xml").read_text(encoding="utf-8").count("<error") == 4


def test_a_sweep_on_an_existing_cluster_installs_once_and_sizes_nothing(
    backends: FakeBackends, lab: Lab
) -> None:
    command = (*CASCADE, "--vary", "outage_s=60,300")
    assert (
        lab(*command, "--context", "staging").code
        == lab(*command, "--context", "staging").code
        == 0
    )
    assert (backends.events, backends.sized) == (["install", "run", "run", "uninstall"], [])
    assert {
        (run.experiment.expected.verdict, run.command.endswith(STAGING.options))
        for run in backends.runs
    } == {("held", True)}
    assert "the folder has a different sweep: world was" in lab(*command).text
    assert (
        "the lab does not change its nodes"
        in lab(*CASCADE, "--arm", "a: shape.cap_multiple=2", "--context", "staging").text
    )


def test_an_edited_experiment_is_refused_until_the_edit_is_undone(
    backends: FakeBackends, lab: Lab, mine: Path
) -> None:
    assert lab(*OWN_FILE).code == 0
    before = mine.read_text()
    mine.write_text(before.replace("outage_s: ", "outage_s: 1"))
    edited = lab(*OWN_FILE, "--repeat", "2")
    assert (edited.code, len(backends.runs)) == (2, 2)
    assert "the experiment has changed since the sweep started: outage_s was " in edited.text
    mine.write_text(
        f"# a comment changes nothing\n{before}".replace("title: ", "title: Nor does a title. ")
    )
    assert (lab(*OWN_FILE, "--repeat", "2").code, len(backends.runs)) == (0, 4)


def test_a_sweep_continues_under_the_new_name_of_its_experiment(
    backends: FakeBackends, lab: Lab
) -> None:
    assert lab("sweep", "log-burst", *CASCADE[2:]).code == 0
    [plan] = Path().glob(f"*/{PLAN_FILE}")
    plan.write_text(plan.read_text().replace('"log-burst"', '"ordered-flood"'))
    assert (lab("sweep", "log-burst", *CASCADE[2:], "--repeat", "2").code, folders(backends)) == (
        0,
        ["01", "02"],
    )


def test_an_edit_of_the_experiment_does_not_reach_the_later_runs(
    backends: FakeBackends, lab: Lab, mine: Path
) -> None:
    backends.outcome = lambda *_: mine.write_text("no longer an experiment") and HELD
    assert (lab(*OWN_FILE, "--repeat", "2").code, len(backends.runs)) == (0, 4)


@pytest.mark.slow
def test_an_edit_of_a_component_stops_the_sweep_and_other_files_do_not(
    backends: FakeBackends, lab: Lab, component: Path
) -> None:
    command, patch = (
        (*CASCADE, "--arm", f"limit: components=[{component}]"),
        Path("shared/patch.yaml"),
    )
    assert lab(*command).code == 0
    (component / "notes.md").write_text("kustomize does not read this")
    backends.outcome = lambda *_: (
        patch.write_text(patch.read_text().replace("10m", "900m")) and HELD
    )
    answer = lab(*command, "--repeat", "3")
    assert (answer.code, len(backends.runs)) == (2, 2)
    assert "changed since the sweep started: the component" in answer.text
    assert lab(*command).code == 2


def test_an_edit_of_a_shipper_config_is_refused(backends: FakeBackends, lab: Lab) -> None:
    config = "[INPUT]\n    Name tail\n    Path ${LOG_FILE}\n[OUTPUT]\n    Name kafka\n    Match *\n    Brokers ${KAFKA}\n"
    Path("mine.conf").write_text(config := f"{config}    Topics ${{KAFKA_TOPIC}}\n")
    command = (
        *CASCADE,
        "--set",
        "workload.shipper=fluent-bit",
        "--set",
        "workload.shipper_config=mine.conf",
    )
    assert lab(*command).code == 0
    Path("mine.conf").write_text(f"{config}[SERVICE]\n    flush 5\n")
    answer = lab(*command, "--repeat", "2", "--dry-run")
    assert (
        answer.code,
        "changed since the sweep started: the shipper config mine.conf" in answer.text,
    ) == (2, True)


def test_an_edit_of_a_file_that_a_deployment_includes_is_refused(
    backends: FakeBackends, lab: Lab
) -> None:
    Path("main.conf").write_text(
        "[INPUT]\n    Name tail\n    Path /var/log/containers/*.log\n@INCLUDE out.conf\n"
    )
    Path("out.conf").write_text(
        output := "[OUTPUT]\n    Name kafka\n    Match *\n    Brokers kafka:9092\n    Topics logs\n"
    )
    command = (*CASCADE, "--set", "workload.deployment=main.conf")
    assert lab(*command).code == lab(*command, "--repeat", "2").code == 0
    Path("out.conf").write_text(f"{output}    Retry_Limit 5\n")
    answer = lab(*command, "--repeat", "3")
    assert (
        answer.code,
        "changed since the sweep started: the shipper main.conf" in answer.text,
    ) == (2, True)


@pytest.mark.slow
def test_a_sweep_of_a_fix_stops_once_it_has_a_winner_and_stays_stopped(
    backends: FakeBackends, lab: Lab
) -> None:
    backends.outcome = lambda _, experiment: (
        HELD if experiment.workload.shipper == "rsyslog" else LOST
    )
    command = (*CASCADE, "--fix", "rsyslog", "--repeat", "10", "--stop-early")
    answer = lab(*command)
    assert (answer.code, lab(*command).code, len(backends.runs)) == (0, 0, 8)
    assert "stops after 4 of 10 rounds" in answer.text
    assert "<error" not in Path("here/junit.xml").read_text(encoding="utf-8")
    assert 'The winner is "rsyslog"' in Path("here/table.md").read_text(encoding="utf-8")
    assert {(run.folder[3:], run.experiment.expected.verdict) for run in backends.runs} == {
        ("unchanged", "deviated"),
        ("rsyslog", "held"),
    }


def test_a_rebuilt_image_is_refused(backends: FakeBackends, lab: Lab) -> None:
    assert lab(*CASCADE).code == 0
    backends.images["unrelated:1"] = "sha256:3"
    assert lab(*CASCADE).code == 0
    backends.images["cascade-lab/workload:1"] = "sha256:2"
    assert "changed since the sweep started: the image cascade-lab/workload:1" in lab(*CASCADE).text


def test_an_edited_manifest_is_refused(
    backends: FakeBackends, lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    shutil.copytree(project() / "manifests", tmp_path / "project/manifests")
    monkeypatch.setattr("lab.core.paths.project", lambda: tmp_path / "project")
    assert lab(*CASCADE).code == 0
    with Path("project/manifests/kustomization.yaml").open("a") as file:
        file.write("commonAnnotations: {edited: 'yes'}\n")
    assert "changed since the sweep started: manifests/kustomization.yaml" in lab(*CASCADE).text


@pytest.mark.slow
def test_a_comment_in_a_manifest_or_a_component_does_not_stop_a_sweep(
    backends, lab, component, monkeypatch, tmp_path
):
    shutil.copytree(project() / "manifests", tmp_path / "project/manifests")
    monkeypatch.setattr("lab.core.paths.project", lambda: tmp_path / "project")
    command = (*CASCADE, "--arm", f"limit: components=[{component}]")
    assert lab(*command).code == 0
    for file in (Path("project/manifests/core/kafka.yaml"), Path("shared/patch.yaml")):
        file.write_text(f"# This is new.\n{file.read_text()}")
    assert (lab(*command, "--repeat", "2").code, len(backends.runs)) == (0, 2)


def test_only_an_edit_of_the_stock_shipper_in_use_stops_a_sweep(
    backends, lab, monkeypatch, tmp_path
):
    shutil.copytree(project() / "manifests", tmp_path / "project/manifests")
    monkeypatch.setattr("lab.core.paths.project", lambda: tmp_path / "project")
    command = (*CASCADE, "--set", "workload.shipper=filebeat")
    assert lab(*command).code == 0
    for config, code in (("lossless.yaml", 0), ("default.yaml", 2)):
        with Path("project/manifests/shippers/filebeat", config).open("a") as file:
            file.write("name: edited\n")
        assert lab(*command).code == code


def test_a_sweep_with_older_digests_opens_and_says_why_it_cannot_continue(backends, lab):
    assert lab(*CASCADE).code == 0
    stored = json.loads(Path("here/sweep.json").read_text())
    stored["inputs"]["manifests/core/namespace.yaml"] = "5197058037b77b72"
    Path("here/sweep.json").write_text(json.dumps(stored))

    refusal = " ".join(lab(*CASCADE).text.split())
    assert "manifests/core/namespace.yaml; an edit or an update of the lab" in refusal
    assert lab("report", "here").code == 0


def test_a_sweep_without_a_finished_run_may_be_corrected(backends: FakeBackends, lab: Lab) -> None:
    backends.fails_at = 1
    assert lab(*CASCADE).code == Aborted.exit_code
    assert lab(*CASCADE, "--set", "workload.pods=9").code == 0


def test_a_sweep_of_format_1_opens_and_says_why_it_cannot_continue(
    backends: FakeBackends, lab: Lab, mine: Path
) -> None:
    assert lab(*OWN_FILE).code == 0
    file = Path("here/sweep.json")
    stored = json.loads(file.read_text())
    file.write_text(
        json.dumps(
            {
                name: stored[name]
                for name in ("experiment", "changes", "varied", "seed", "world", "arms")
            }
        )
    )
    refusal = lab(*OWN_FILE, "--repeat", "2")
    assert (refusal.code, "an older version of the lab" in refusal.text) == (2, True)
    assert (lab("report", "here").code, len(backends.runs)) == (0, 2)


@pytest.mark.parametrize("text", ["{", "[]", '{"experiments": 3}'])
def test_a_damaged_plan_is_refused(backends: FakeBackends, lab: Lab, text: str) -> None:
    lab(*CASCADE)
    Path("here/sweep.json").write_text(text)
    assert lab(*CASCADE).code == 2


@pytest.mark.parametrize("field", ["experiments", "inputs"])
@pytest.mark.parametrize("value", [None, [], ["x"]])
def test_a_plan_with_a_damaged_field_is_refused(backends, lab, field, value):
    lab(*CASCADE)
    plan = Path("here/sweep.json")
    plan.write_text(json.dumps(json.loads(plan.read_text()) | {field: value}))

    answer = lab(*CASCADE)
    assert answer.code == 2
    assert "sweep.json cannot be read" in answer.text


def test_a_damaged_input_is_refused(backends, lab, monkeypatch):
    monkeypatch.setattr("lab.studies.study.input_digests", lambda *_, **__: json.loads("{"))
    answer = lab(*CASCADE)
    assert answer.code == 2
    assert "cannot be read" in answer.text


def test_a_tilde_is_the_home_folder(
    backends: FakeBackends, lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    assert lab("sweep", "cascade", "--repeat", "1", "--out=~/here").code == 0
    assert (tmp_path / "home" / "here" / "sweep.html").is_file()
    assert not Path("~").exists()

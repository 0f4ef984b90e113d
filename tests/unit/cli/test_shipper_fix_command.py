"""Tests `lab shipper fix` with a made-up shipper, whose losses follow from the config that the lab would install."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from lab.adapters import registry
from lab.deployments import images as deployment_images
from lab.runner.life_cycle import RunOutcome
from lab.shippers.results import Proof, ShipperOutcome
from lab.shippers.run import on_kind as shipper_test
from tests.support.shipper_tests import outcome, store

CONFIG = """\
# The team's own comment.
[INPUT]
    Name tail
    Path /var/log/containers/*.log
    multiline.parser cri
[OUTPUT]
    Name kafka
    Match *
    Brokers kafka.example:9092
    Topics logs
    rdkafka.security.protocol SASL_PLAINTEXT
    rdkafka.sasl.mechanism PLAIN
    rdkafka.sasl.username team
    rdkafka.sasl.password hunter2-very-secret
"""
SETTINGS = {"short-lived-pods": "refresh_interval", "outage": "message.timeout.ms"}
BOTH = ("--scenario", "short-lived-pods,outage")


def needs_its_setting(scenario, config):
    return 0 if SETTINGS.get(scenario, "") in config else 300


class MadeUpLab:
    def __init__(self):
        self.lost, self.tests = needs_its_setting, []

    def outcome(self, scenario, config):
        lost = self.lost(scenario, config)
        if isinstance(lost, ShipperOutcome):
            return lost
        return outcome(never_arrived=5, still_arriving=True) if lost is None else outcome(lost=lost)

    def execute(self, test, out, *_, **__):
        self.tests.append(test)
        configs = [
            json.dumps([item for item in one.objects if item["kind"] == "ConfigMap"]).lower()
            for one in test.deployments
        ]
        names = [one.name for scenarios in test.rounds for one in scenarios]
        outcomes = {name: [self.outcome(name, config) for config in configs] for name in names}
        return RunOutcome(
            store(
                out, outcomes, shippers=test.stored_plan().shippers, accepted=test.accepted_names
            ),
            "completed",
            "",
            None,
        )


@pytest.fixture(autouse=True)
def made_up(monkeypatch, tmp_path):
    monkeypatch.setattr(shipper_test, "execute", (made_up := MadeUpLab()).execute)
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: registry.Answer("found"))
    (tmp_path / "team.conf").write_text(CONFIG)
    return made_up


def result(folder="out"):
    return json.loads(Path(folder, "fix.json").read_text())


def scenario_names(test):
    return {one.name for scenarios in test.rounds for one in scenarios}


@pytest.mark.slow
def test_the_patch_applies_and_a_second_fix_changes_nothing(lab):
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--out", "out")
    assert (answer.code, result()["outcome"], Path("team.conf").read_text()) == (
        0,
        "fixed",
        CONFIG,
    ), answer.text
    subprocess.run(["git", "apply", "out/fix.patch"], check=True)
    patched = Path("team.conf").read_text()
    assert all(setting in patched.lower() for setting in SETTINGS.values())
    assert [
        line for line in patched.splitlines() if line in CONFIG.splitlines()
    ] == CONFIG.splitlines()
    assert lab("shipper", "fix", "team.conf", *BOTH, "--write", "--out", "again").code == 0
    assert (result("again")["outcome"], Path("team.conf").read_text()) == ("no loss", patched)


@pytest.mark.slow
def test_write_changes_the_file_and_no_report_has_the_password(lab):
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--write", "--out", "out")
    assert (result()["written"], "refresh_interval" in Path("team.conf").read_text().lower()) == (
        True,
        True,
    )
    shown = [
        answer.text,
        *(path.read_text() for path in Path("out").rglob("*.*") if path.name != "fix.patch"),
    ]
    assert not any("hunter2" in text for text in shown)


@pytest.mark.slow
def test_only_the_fix_with_a_pair_is_in_the_patch(lab, made_up):
    made_up.lost = lambda scenario, config: (
        300 if scenario == "outage" else needs_its_setting(scenario, config)
    )
    assert lab("shipper", "fix", "team.conf", *BOTH, "--out", "out").code == 1
    patch = Path("out/fix.patch").read_text().lower()
    assert ("refresh_interval" in patch, "message.timeout.ms" in patch) == (True, False)
    assert [bool(fix["pairs"]) for fix in result()["fixes"] if fix["state"] == "offered"] == [True]


@pytest.mark.slow
def test_no_patch_is_offered_or_written_if_a_scenario_gets_worse(lab, made_up):
    made_up.lost = lambda scenario, config: (
        300 * (("refresh_interval" in config) == (scenario == "control"))
    )
    assert (
        lab(
            "shipper",
            "fix",
            "team.conf",
            "--scenario",
            "control,short-lived-pods",
            "--write",
            "--out",
            "out",
        ).code
        == 6
    )
    assert (Path("out/fix.patch").exists(), result()["diff"], Path("team.conf").read_text()) == (
        False,
        "",
        CONFIG,
    )
    assert [
        (fix["state"], fix["worse"]) for fix in result()["fixes"] if fix["state"] != "not needed"
    ] == [("harmful", ["control"])]


@pytest.mark.slow
@pytest.mark.parametrize(("tests_with_the_loss", "code"), [(1, 0), (2, 6)])
def test_a_new_loss_that_no_single_fix_explains_is_tested_again(
    lab, made_up, tests_with_the_loss, code
):
    def lost(scenario, config):
        has_all = all(setting in config for setting in SETTINGS.values())
        return (
            int(has_all and len(made_up.tests) <= tests_with_the_loss)
            if scenario == "control"
            else needs_its_setting(scenario, config)
        )

    made_up.lost = lost
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--scenario", "control", "--out", "out")
    assert (answer.code, len(made_up.tests), Path("out/fix.patch").exists()) == (
        code,
        2,
        code == 0,
    ), answer.text
    assert ("control was worse with these fixes" in " ".join(result()["notes"])) == (code == 0)


@pytest.mark.slow
@pytest.mark.parametrize(("unknown_tests", "code"), [(1, 0), (2, 3)])
def test_an_unknown_result_is_tested_again(lab, made_up, unknown_tests, code):
    def lost(scenario, config):
        return (
            None
            if scenario == "control" and len(made_up.tests) <= unknown_tests
            else needs_its_setting(scenario, config)
        )

    made_up.lost = lost
    answer = lab(
        "shipper", "fix", "team.conf", "--scenario", "control,short-lived-pods", "--out", "out"
    )
    assert (answer.code, len(made_up.tests), Path("out/fix.patch").exists()) == (
        code,
        2,
        code == 0,
    ), answer.text


@pytest.mark.slow
def test_a_stored_test_gives_the_scenarios_and_narrows_the_fixes(lab, made_up):
    made_up.lost = lambda scenario, config: (
        0 if scenario == "outage" else needs_its_setting(scenario, config)
    )
    assert lab("shipper", "test", "team.conf", *BOTH, "--out", "before").code == 1
    assert lab("shipper", "fix", "team.conf", "--from", "before", "--out", "out").code == 0
    states = {fix["name"]: fix["state"] for fix in result()["fixes"]}
    assert (states["frequent-scan"], "disk-buffer" in states) == ("offered", False)
    assert scenario_names(made_up.tests[1]) == {*SETTINGS, "refused"}
    Path("team.conf").write_text(f"{CONFIG}# An edit.\n")
    answer = lab("shipper", "fix", "team.conf", "--from", "before")
    assert (answer.code, "other files or options" in answer.text) == (2, True)


def test_a_stored_test_without_a_loss_runs_nothing(lab, made_up):
    made_up.lost = lambda *_: 0
    lab("shipper", "test", "team.conf", *BOTH, "--out", "before")
    assert lab("shipper", "fix", "team.conf", "--from", "before", "--out", "out").code == 0
    assert (len(made_up.tests), result()["outcome"]) == (1, "no loss")


@pytest.mark.slow
def test_the_versions_share_no_topic_object_state_or_port_of_the_node(lab, made_up, tmp_path):
    config = CONFIG.replace("cri\n", "cri\n    DB /var/log/flb.db\n")
    pod = {
        "hostNetwork": True,
        "containers": [
            {
                "name": "agent",
                "image": "fluent/fluent-bit:5.1.1",
                "ports": [{"containerPort": 2020, "hostPort": 2020}],
                "volumeMounts": [
                    {"name": name, "mountPath": path}
                    for name, path in {"c": "/fluent-bit/etc", "l": "/var/log", "s": "/s"}.items()
                ],
            }
        ],
        "volumes": [
            {"name": "c", "configMap": {"name": "agent"}},
            {"name": "l", "hostPath": {"path": "/var/log"}},
            {"name": "s", "hostPath": {"path": "/var/lib/agent"}},
        ],
    }
    labels, metadata = {"app": "agent"}, {"name": "agent", "namespace": "logging"}
    spec = {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    objects = [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": metadata,
            "data": {"fluent-bit.conf": config},
        },
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata, "spec": spec},
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRole",
            "metadata": {"name": "agent"},
            "rules": [],
        },
    ]
    (tmp_path / "agent.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    answer = lab("shipper", "fix", "agent.yaml", *BOTH, "--out", "out")
    assert answer.code == 0, answer.text
    versions = made_up.tests[0].deployments
    own = [part for one in versions for part in (*one.topic_names, *one.state_paths)]
    assert len(own) == len(set(own)) >= 3 * len(versions) >= 9
    assert not any(re.search("hostPort|hostNetwork", json.dumps(one.objects)) for one in versions)
    assert not re.search(r"original|patched", Path("out/fix.patch").read_text())


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        (["team.conf", "--allow", "anything"], "the choices are root"),
        (["team.conf", "--rate", "fast"], "it is not a size"),
        (["team.conf", "--from", "nowhere"], "nowhere"),
        (["syslog-ng"], "edits only the configs of"),
    ],
)
def test_mistakes_are_refused_before_a_test(lab, made_up, arguments, cause):
    answer = lab("shipper", "fix", *arguments)
    assert (answer.code, cause in answer.text, made_up.tests) == (2, True, []), answer.text


def test_a_dry_run_shows_the_diff_as_unproven_and_without_the_password(lab, made_up):
    answer = lab("shipper", "fix", "team.conf", "--dry-run")
    assert (
        answer.code,
        made_up.tests,
        Path("team.conf").read_text(),
        "hunter2" in answer.text,
    ) == (0, [], CONFIG, False), answer.text
    assert re.search(
        r"(?is)Unproven patch.*\+ *refresh_interval.*This patch is unproven.*To try", answer.text
    )


@pytest.mark.slow
def test_a_patch_that_hangs_a_busy_node_is_not_offered(lab, made_up):
    def lost(scenario, config):
        hangs = scenario == "busy-node" and "refresh_interval" in config
        return (
            outcome(never_arrived=900, stuck=True) if hangs else needs_its_setting(scenario, config)
        )

    made_up.lost = lost
    answer = lab("shipper", "fix", "team.conf", "--write", "--out", "out")
    assert (answer.code, result()["worse"], Path("out/fix.patch").exists()) == (
        6,
        ["busy-node"],
        False,
    ), answer.text
    assert (len(made_up.tests[-1].deployments), scenario_names(made_up.tests[-1])) == (
        2,
        {"busy-node"},
    )
    assert re.search("busy-node +no loss +stuck", answer.text)
    assert "test-busy/report.html#panel-scenario-0" in Path("out/report.html").read_text()


@pytest.mark.slow
def test_result_names_the_version_the_longest_outage_and_the_untested_edits(lab, made_up):
    made_up.lost = lambda scenario, config: (
        300 * (scenario == "backlog" and "no_limits" not in config.partition("s3")[0])
    )
    config = Path(__file__).parents[2] / "data" / "shipper-inputs" / "census" / "fix-untested.conf"
    Path("own.conf").write_text(config.read_text())
    answer = lab(
        "shipper", "fix", "own.conf", "--scenario", "backlog", "--allow", "all", "--out", "out"
    )
    stored, summary = result(), Path("out/summary.md").read_text()
    assert (answer.code, 0 < stored["outage_s"] <= 3600, bool(stored["untested"])) == (
        0,
        True,
        True,
    ), answer.text
    assert ("These settings need Fluent Bit" in summary, "Untested edits" in summary) == (
        True,
        True,
    )


@pytest.mark.slow
@pytest.mark.parametrize(("lost_with_retries", "code"), [(250, 0), (900, 6)])
def test_lines_with_a_changed_type_count_only_if_retries_lose_more_of_them(
    lab, made_up, lost_with_retries, code
):
    def lost(scenario, config):
        without, with_retries = {
            "refused": (300, 0),
            "field-changes-type": (250, lost_with_retries),
        }.get(scenario, (0, 0))
        return with_retries if "generate_id" in config else without

    made_up.lost = lost
    Path("team.conf").write_text(
        f"{CONFIG.partition('[OUTPUT]')[0]}[OUTPUT]\n    Name opensearch\n    Match *\n    Host search.example\n"
    )
    answer = lab("shipper", "fix", "team.conf", "--scenario", "refused", "--out", "out")
    assert (answer.code, "field-changes-type" in answer.text) == (code, True), answer.text


@pytest.mark.slow
@pytest.mark.parametrize(("tests_with_the_loss", "code"), [(1, 0), (2, 6)])
def test_the_last_test_repeats_a_new_loss_that_no_single_fix_explains(
    lab, made_up, tests_with_the_loss, code
):
    settings = {
        **SETTINGS,
        "backlog": "filesystem",
        "rolling-update": "read_from_head",
        "oversized-line": "message.max.bytes",
    }

    def lost(scenario, config):
        is_new = (
            all(setting in config for setting in settings.values())
            and len(made_up.tests) <= tests_with_the_loss
        )
        return (
            int(is_new)
            if scenario == "long-lines"
            else 300 * (settings.get(scenario, "") not in config)
        )

    made_up.lost = lost
    answer = lab("shipper", "fix", "team.conf", "--out", "out")
    assert (answer.code, len(made_up.tests), scenario_names(made_up.tests[1])) == (
        code,
        2,
        {"long-lines", "busy-node"},
    ), answer.text
    assert ("long-lines was worse with these fixes" in " ".join(result()["notes"])) == (code == 0)


@pytest.mark.slow
def test_quick_fix_says_that_it_has_left_out_the_busy_node(lab, made_up):
    assert lab("shipper", "fix", "team.conf", "--quick", *BOTH, "--out", "out").code == 0
    assert not any("busy-node" in scenario_names(test) for test in made_up.tests)
    assert "among them busy-node" in " ".join(result()["notes"])


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scenario", "before", "after", "code"),
    [
        ("dead-output", {}, {"harm": "blocked output"}, 6),
        ("dead-output", {"harm": "blocked output"}, {"harm": "blocked output"}, 1),
        ("rejected-line", {"repeats": 4}, {"harm": "endless duplicates", "repeats": 12}, 6),
        ("rejected-line", {"repeats": 1}, {"repeats": 4}, 6),
        ("rejected-line", {"repeats": 2}, {"repeats": 4}, 0),
    ],
)
def test_harm_without_a_loss_counts_against_a_fix_unless_the_original_does_it_too(
    lab, made_up, scenario, before, after, code
):
    def lost(name, config):
        proof = Proof(
            happened=True, evidence="It ran.", **(after if "refresh_interval" in config else before)
        )
        return (
            outcome().model_copy(update={"proof": proof})
            if name == scenario
            else needs_its_setting(name, config)
        )

    made_up.lost = lost
    Path("team.conf").write_text(
        f"{CONFIG}[OUTPUT]\n    Name opensearch\n    Match *\n    Host search.example\n"
    )
    answer = lab("shipper", "fix", "team.conf", "--scenario", "short-lived-pods", "--out", "out")
    assert answer.code == code, answer.text
    assert {"refused", "status-503", "rejected-line", "dead-output"} <= scenario_names(
        made_up.tests[0]
    )


@pytest.mark.slow
def test_the_command_for_the_cascade_names_the_patched_copy_of_a_stock_config(lab, made_up):
    made_up.lost = lambda scenario, config: (
        200 if scenario == "short-lived-pods" and "check_interval" not in config else 0
    )
    lab("shipper", "fix", "filebeat", *BOTH, "--out", "out")
    assert result()["edge_command"] == "lab edge cascade --shipper filebeat.yml"


@pytest.mark.slow
@pytest.mark.parametrize("limits", [{}, {"memory": "100Mi"}, {"cpu": "200m"}])
def test_a_container_without_a_cpu_limit_gets_the_command_for_the_cascade(lab, limits):
    mounts = [{"name": "c", "mountPath": "/fluent-bit/etc"}, {"name": "l", "mountPath": "/var/log"}]
    container = {
        "name": "agent",
        "image": "fluent/fluent-bit:5.1.1",
        "volumeMounts": mounts,
        "resources": {"limits": limits},
    }
    volumes = [
        {"name": "c", "configMap": {"name": "agent"}},
        {"name": "l", "hostPath": {"path": "/var/log"}},
    ]
    template = {
        "metadata": {"labels": {"app": "agent"}},
        "spec": {"containers": [container], "volumes": volumes},
    }
    spec = {"selector": {"matchLabels": {"app": "agent"}}, "template": template}
    objects = [
        {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "agent"},
            "data": {"fluent-bit.conf": CONFIG},
        },
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "agent"}, "spec": spec},
    ]
    Path("my agent.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
    answer = lab("shipper", "fix", "my agent.yaml", *BOTH, "--namespace", "logs", "--out", "out")
    command = """lab edge cascade --shipper 'my agent.yaml' --set 'workload.deployment.namespace="logs"'"""
    assert [text in answer.text for text in ("has no CPU limit", command)] == [
        "cpu" not in limits
    ] * 2, answer.text

"""Tests `lab shipper fix` with a made-up shipper, whose losses follow from the config that the lab would install."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from lab.adapters import registry
from lab.images import deployment_images
from lab.runner.life_cycle import RunOutcome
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
        return outcome(never_arrived=5, still_arriving=True) if lost is None else outcome(lost=lost)

    def execute(self, test, out, *_, **__):
        self.tests.append(test)
        configs = [json.dumps([item for item in one.objects if item["kind"] == "ConfigMap"]).lower() for one in test.deployments]
        names = [one.name for scenarios in test.rounds for one in scenarios]
        outcomes = {name: [self.outcome(name, config) for config in configs] for name in names}
        return RunOutcome(store(out, outcomes, shippers=test.stored_plan().shippers), "completed", "", None)


@pytest.fixture(autouse=True)
def made_up(monkeypatch, tmp_path):
    monkeypatch.setattr(shipper_test, "execute", (made_up := MadeUpLab()).execute)
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: registry.Answer("found"))
    (tmp_path / "team.conf").write_text(CONFIG)
    return made_up


def result(folder="out"):
    return json.loads(Path(folder, "fix.json").read_text())


def test_the_patch_applies_and_a_second_fix_changes_nothing(lab):
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--out", "out")
    assert (answer.code, result()["outcome"], Path("team.conf").read_text()) == (0, "fixed", CONFIG), answer.text
    subprocess.run(["git", "apply", "out/fix.patch"], check=True)
    patched = Path("team.conf").read_text()
    assert all(setting in patched.lower() for setting in SETTINGS.values())
    assert [line for line in patched.splitlines() if line in CONFIG.splitlines()] == CONFIG.splitlines()
    assert lab("shipper", "fix", "team.conf", *BOTH, "--write", "--out", "again").code == 0
    assert (result("again")["outcome"], Path("team.conf").read_text()) == ("no loss", patched)


def test_write_changes_the_file_and_no_report_has_the_password(lab):
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--write", "--out", "out")
    assert (result()["written"], "refresh_interval" in Path("team.conf").read_text().lower()) == (True, True)
    shown = [answer.text, *(path.read_text() for path in Path("out").rglob("*.*") if path.name != "fix.patch")]
    assert not any("hunter2" in text for text in shown)


def test_only_the_fix_with_a_pair_is_in_the_patch(lab, made_up):
    made_up.lost = lambda scenario, config: 300 if scenario == "outage" else needs_its_setting(scenario, config)
    assert lab("shipper", "fix", "team.conf", *BOTH, "--out", "out").code == 1
    patch = Path("out/fix.patch").read_text().lower()
    assert ("refresh_interval" in patch, "message.timeout.ms" in patch) == (True, False)
    assert [bool(fix["pairs"]) for fix in result()["fixes"] if fix["state"] == "offered"] == [True]


def test_no_patch_is_offered_or_written_if_a_scenario_gets_worse(lab, made_up):
    made_up.lost = lambda scenario, config: 300 * (("refresh_interval" in config) == (scenario == "control"))
    assert lab("shipper", "fix", "team.conf", "--scenario", "control,short-lived-pods", "--write", "--out", "out").code == 6
    assert (Path("out/fix.patch").exists(), result()["diff"], Path("team.conf").read_text()) == (False, "", CONFIG)
    assert [(fix["state"], fix["worse"]) for fix in result()["fixes"]] == [("harmful", ["control"])]


@pytest.mark.parametrize(("tests_with_the_loss", "code"), [(1, 0), (2, 6)])
def test_a_new_loss_that_no_single_fix_explains_is_tested_again(lab, made_up, tests_with_the_loss, code):
    def lost(scenario, config):
        has_all = all(setting in config for setting in SETTINGS.values())
        return int(has_all and len(made_up.tests) <= tests_with_the_loss) if scenario == "control" else needs_its_setting(scenario, config)

    made_up.lost = lost
    answer = lab("shipper", "fix", "team.conf", *BOTH, "--scenario", "control", "--out", "out")
    assert (answer.code, len(made_up.tests), Path("out/fix.patch").exists()) == (code, 2, code == 0), answer.text
    assert ("control was worse with these fixes" in " ".join(result()["notes"])) == (code == 0)


@pytest.mark.parametrize(("unknown_tests", "code"), [(1, 0), (2, 3)])
def test_an_unknown_result_is_tested_again(lab, made_up, unknown_tests, code):
    def lost(scenario, config):
        return None if scenario == "control" and len(made_up.tests) <= unknown_tests else needs_its_setting(scenario, config)

    made_up.lost = lost
    answer = lab("shipper", "fix", "team.conf", "--scenario", "control,short-lived-pods", "--out", "out")
    assert (answer.code, len(made_up.tests), Path("out/fix.patch").exists()) == (code, 2, code == 0), answer.text


def test_a_stored_test_gives_the_scenarios_and_narrows_the_fixes(lab, made_up):
    made_up.lost = lambda scenario, config: 0 if scenario == "outage" else needs_its_setting(scenario, config)
    assert lab("shipper", "test", "team.conf", *BOTH, "--out", "before").code == 1
    assert lab("shipper", "fix", "team.conf", "--from", "before", "--out", "out").code == 0
    test = made_up.tests[-1]
    assert [one.name for one in test.deployments] == ["original", "patched"]
    assert {one.name for scenarios in test.rounds for one in scenarios} == set(SETTINGS)
    Path("team.conf").write_text(f"{CONFIG}# An edit.\n")
    answer = lab("shipper", "fix", "team.conf", "--from", "before")
    assert (answer.code, "other files or options" in answer.text) == (2, True)


def test_a_stored_test_without_a_loss_runs_nothing(lab, made_up):
    made_up.lost = lambda *_: 0
    lab("shipper", "test", "team.conf", *BOTH, "--out", "before")
    assert lab("shipper", "fix", "team.conf", "--from", "before", "--out", "out").code == 0
    assert (len(made_up.tests), result()["outcome"]) == (1, "no loss")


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
                    {"name": name, "mountPath": path} for name, path in {"c": "/fluent-bit/etc", "l": "/var/log", "s": "/s"}.items()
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
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    objects = [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"fluent-bit.conf": config}},
        {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": metadata, "spec": spec},
        {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": "agent"}, "rules": []},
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


def test_a_dry_run_lists_the_fixes_and_shows_no_patch(lab, made_up):
    answer = lab("shipper", "fix", "team.conf", "--dry-run")
    assert (answer.code, "To try" in answer.text, "@@" in answer.text, made_up.tests) == (0, True, False, []), answer.text

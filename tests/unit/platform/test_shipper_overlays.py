"""Tests the way from a shipper's name or the user's config to Kubernetes objects and images."""

import re

import pytest

from lab.core import paths
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.images import containers, pull, shippers
from lab.logs.objects import read_shipper_config
from lab.logs.table import SHIPPERS
from lab.platform import components, overlays
from lab.platform.overlays import Overlay
from tests.support.fakes import FakeProgress

needs_kubectl = pytest.mark.needs("kubectl")


def render(experiment, *settings):
    objects = components.render(Overlay.from_experiment(load_experiment(experiment, settings)))
    return {(item["kind"], item["metadata"]["name"]): item for item in objects}


def variables(container):
    return {variable["name"]: variable.get("value") for variable in container["env"]}


@needs_kubectl
def test_log_loss_gives_each_shipper_its_own_topic_state_and_config_and_has_no_consul():
    objects = render("log-loss")
    everything = list(
        components.all_containers([objects["Deployment", "app"], objects["DaemonSet", "collector"]])
    )
    found = {
        variables(one)["LAB_SHIPPER"]: one for one in everything if "LAB_SHIPPER" in variables(one)
    }
    assert len(found) == len({variables(one)["KAFKA_TOPIC"] for one in found.values()}) == 18
    for name, container in found.items():
        assert {
            "name": f"state-{name}",
            "mountPath": variables(container)["STATE_DIR"],
        } in container["volumeMounts"]
        if config := SHIPPERS[name].config:
            text = objects["ConfigMap", "shippers"]["data"][
                variables(container)["CONFIG_FILE"].rpartition("/")[2]
            ]
            assert text == read_shipper_config(config)
            assert set(re.findall(r"[{:`]([A-Z_]{5,})[}`]", text)) <= set(variables(container))
    assert "consul" not in [one["name"] for one in everything]
    assert [
        objects["StatefulSet", name]["spec"]["replicas"] for name in ("consul", "vault", "kafka")
    ] == [0, 0, 1]


@needs_kubectl
def test_own_image_keeps_its_entrypoint_and_gets_the_config_unchanged(tmp_path):
    text = 'path = "${LOG_FILE}" # größe 🙂 $(X) \\n\t\n'
    (tmp_path / "my config.TOML").write_text(text, encoding="utf-8-sig")
    objects = render(
        "cascade",
        "workload.shipper=own",
        "workload.shipper_image=vector",
        f"workload.shipper_config={tmp_path}/my config.TOML",
    )
    (logger,) = (
        one
        for one in components.all_containers([objects["Deployment", "app"]])
        if one["name"] == "logger"
    )
    assert (logger["image"], logger.get("command"), variables(logger)["KAFKA_TOPIC"]) == (
        "vector:latest",
        None,
        "logs",
    )
    assert objects["ConfigMap", "shippers"]["data"] == {"own.toml": text}


def test_edited_config_is_another_overlay(tmp_path):
    fingerprints = set()
    for text in ("a", "b"):
        (tmp_path / "mine.yaml").write_text(text)
        experiment = load_experiment(
            "log-loss",
            ["workload.shipper=fluent-bit", f"workload.shipper_config={tmp_path}/mine.yaml"],
        )
        fingerprints.add(
            overlays.hash_overlay_files(
                Overlay.from_experiment(experiment), paths.project() / "manifests"
            )
        )
    assert len(fingerprints) == 2
    assert [shipper.name for shipper in experiment.workload.shippers[:3]] == [
        "own",
        "rsyslog",
        "rsyslog-daemonset",
    ]


@pytest.mark.parametrize(
    ("experiment", "setting", "message"),
    [
        ("log-loss", "workload.shipper_config=no-such.yaml", "no-such.yaml"),
        ("log-loss", "workload.shipper=own", "needs workload.shipper_image"),
        ("log-loss", "workload.shipper_image=mine:1", "needs workload.shipper own"),
        (
            "log-loss",
            "workload.shipper_command=[/mine, $(CONFIG_FILE)]",
            "needs workload.shipper_config",
        ),
        ("log-loss", "workload.compared_shippers=[fluentbit]", "fluent-bit"),
        ("log-loss", "workload.through=balancer", "needs workload.consul_and_vault"),
        (
            "log-loss",
            "limits=[{name: a, series: shipper_lost_lines, max: 0, during: outage}]",
            "one value per run",
        ),
        ("cascade", "workload.shipper_config=README.md", "the program that reads it"),
        ("shared-runtime", "workload.compared_shippers=[rsyslog]", "part of the node"),
    ],
)
def test_shipper_that_cannot_work_is_refused_before_the_run(experiment, setting, message):
    with pytest.raises(Refused, match=message):
        load_experiment(experiment, [setting])


@pytest.mark.parametrize(
    ("shipper", "image"), [("rsyslog", "team/rsyslog:2"), ("fluent-bit", "mine:1")]
)
def test_own_build_of_a_stock_shipper_keeps_the_stock_command(shipper, image):
    first = load_experiment(
        "log-loss", [f"workload.shipper={shipper}", f"workload.shipper_image={image}"]
    ).workload.shippers[0]
    assert (first.image, first.command) == (image, SHIPPERS[shipper].command)


def test_missing_fluent_bit_image_is_left_out_of_a_comparison_but_refused_alone(monkeypatch):
    monkeypatch.setattr(containers, "image_id", lambda _: None)
    monkeypatch.setattr(pull, "pulled_parts", frozenset)
    experiment, lines = shippers.without_unavailable_shippers(
        FakeProgress(), load_experiment("log-loss")
    )
    assert (len(experiment.workload.shippers), len(lines)) == (14, 1)
    assert lines[0].endswith("docker pull fluent/fluent-bit:5.1.1")
    with pytest.raises(Refused, match="does not have the image"):
        shippers.ensure_shipper_images(FakeProgress(), [SHIPPERS["fluent-bit"]])


def test_lab_can_build_every_shipper_image_that_has_its_prefix():
    tags = {
        shipper.image for shipper in SHIPPERS.values() if shipper.image.startswith("cascade-lab/")
    } - {"cascade-lab/workload:1"}
    assert {image.tag for image in shippers.buildable_images(SHIPPERS.values())} == tags

"""Tests which version an image has, and what a result says about it."""

import pytest

from lab.deployments.image_versions import image_version
from lab.shippers.fixes.versions import version_note
from tests.support.fix_rule_inputs import collector, deploy, filebeat, fluent_bit

OFFICIAL = "otel/opentelemetry-collector-contrib"


@pytest.mark.parametrize(
    ("program", "image", "version"),
    [
        ("fluent-bit", "mirror.example:5000/fluent/fluent-bit:3.2-debug", (3, 2, 0)),
        ("fluent-bit", "fluent/fluent-bit:4.0.1@sha256:abc", (4, 0, 1)),
        ("fluent-bit", "amazon/aws-for-fluent-bit:2.32.0", (1, 9, 10)),
        ("fluent-bit", "mirror.example/aws-for-fluent-bit:init-2.32.5.20250422", (1, 9, 10)),
        ("fluent-bit", "amazon/aws-for-fluent-bit:2.9.0", (1, 6, 0)),
        ("fluent-bit", "amazon/aws-for-fluent-bit:stable", ()),
        ("fluent-bit", "fluent/fluent-bit:20250101", ()),
        ("otel-collector", "otel/opentelemetry-collector-k8s:0.110.0-arm64", (0, 110, 0)),
        ("otel-collector", "team.example/otel-collector:1.4.0", ()),
        ("otel-collector", f"{OFFICIAL}:latest", ()),
        ("filebeat", "elastic/filebeat-oss:7.17.3", (7, 17, 3)),
    ],
)
def test_only_known_tags_give_a_version(program, image, version):
    assert image_version(program, image) == version


@pytest.mark.parametrize(
    ("own", "tested", "is_named"),
    [("0.165.0", "0.165.0", False), ("0.140.0", "0.165.0", True), ("latest", "latest", True)],
)
def test_the_needed_version_is_named_unless_the_users_own_has_run(tmp_path, own, tested, is_named):
    shipper = deploy(
        tmp_path, "otel-collector", collector(), container={"image": f"{OFFICIAL}:{own}"}
    )
    assert (
        "0.130.0 or later"
        in version_note(shipper.config, shipper.usable().values(), f"{OFFICIAL}:{tested}")
    ) == is_named


@pytest.mark.parametrize(
    ("program", "config", "image", "old", "needed"),
    [
        (
            "otel-collector",
            collector({"operators": [{"type": "regex_parser", "regex": "(?P<a>.*)"}]}),
            OFFICIAL,
            "0.97.0",
            "0.101.0",
        ),
        ("fluent-bit", fluent_bit({"parser": "own"}), "fluent/fluent-bit", "1.7.0", "1.8.0"),
        ("filebeat", filebeat({"type": "log"}), "elastic/filebeat", "7.10.0", "7.17.0"),
    ],
)
def test_advice_by_hand_is_given_only_to_a_version_that_can_follow_it(
    tmp_path, program, config, image, old, needed
):
    too_old, new = (
        deploy(tmp_path, program, config, container={"image": f"{image}:{tag}"}).fixes()[
            "join-long-lines"
        ]
        for tag in (old, needed)
    )
    assert (too_old.is_manual, f"{needed} or later" in too_old.note, new.is_manual) == (
        False,
        True,
        True,
    )

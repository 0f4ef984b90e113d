"""These tests cover the pins and linked modules of the other Consul versions."""

import re
from typing import get_args

import pytest

from lab.adapters import shell
from lab.core.errors import LabError
from lab.core.paths import project
from lab.experiments.consul import DEFAULT_VERSION, ConsulVersion
from lab.images import linked, versions

LISTING = (
    "/bin/consul: go1.26.8\n"
    "\tpath\tgithub.com/hashicorp/consul\n"
    "\tmod\tgithub.com/hashicorp/consul\tv1.2.2\th1:C5Fu=\n"
    "\tdep\tgithub.com/hashicorp/memberlist\tv0.1.1-0.20171117043418-9bdd37bfb26b\th1:fOWn=\n"
    "\tdep\tgithub.com/hashicorp/raft\tv1.0.0\n"
    "\t=>\tgithub.com/elsewhere/raft\tv1.0.1\th1:htBV=\n"
    "\tdep\tgithub.com/hashicorp/raft-boltdb\tv0.0.0-20150201200839-d1e82c1ec3f1\th1:LHTr=\n"
    "\tdep\tgithub.com/hashicorp/serf\tv0.8.2-0.20180504200640-4b67f2c2b2bb\th1:Jp3R=\n"
)


def pins(version):
    text = (project() / "images" / versions.CONSUL_RECIPES[version] / "go.mod").read_text()
    return dict(re.findall(r"^\tgithub\.com/hashicorp/(\S+) (v\S+)", text, re.MULTILINE))


def test_every_allowed_consul_version_has_a_recipe():
    assert set(get_args(ConsulVersion)) == set(versions.CONSUL_RECIPES)
    assert DEFAULT_VERSION == versions.CONSUL


@pytest.mark.parametrize("version", versions.CONSUL_RECIPES)
def test_the_pins_are_those_of_the_release(version):
    assert pins(version)["consul"] == f"v{version.removesuffix('-newgossip')}"


def test_newgossip_is_consul_1_2_2_with_the_gossip_libraries_of_1_2_3():
    between, old, new = (pins(version) for version in ("1.2.2-newgossip", "1.2.2", "1.2.3"))
    assert {name for name in old if between[name] != old[name]} == {"memberlist", "serf"}
    assert (between["memberlist"], between["serf"]) == (new["memberlist"], new["serf"])


def test_the_label_lists_linked_modules_and_resolves_replacements():
    said = "consul v1.2.2, memberlist v0.1.1-0.20171117043418-9bdd37bfb26b, serf v0.8.2-0.20180504200640-4b67f2c2b2bb, raft v1.0.1, go1.26.8"
    assert linked.summarize_modules(LISTING) == said


def test_a_program_without_module_information_is_an_error():
    with pytest.raises(ValueError, match="lists only"):
        linked.summarize_modules(LISTING.replace("/serf", "/surf"))


def test_an_image_s_label_is_read_back_and_a_pulled_one_has_none(monkeypatch):
    monkeypatch.setattr(shell, "run", lambda argv, **_: '{"cascade-lab.linked": "consul v1.2.2"}')
    assert linked.linked_modules_of_image("consul:1.2.2") == "consul v1.2.2"
    monkeypatch.setattr(shell, "run", lambda argv, **_: "null")
    assert linked.linked_modules_of_image("consul:1.2.2").startswith(
        "not recorded: the image was not built"
    )

    def gone(argv, **_):
        raise LabError("run docker", "No such image")

    monkeypatch.setattr(shell, "run", gone)
    assert (
        linked.linked_modules_of_image("consul:1.2.2") == "not recorded: the image no longer exists"
    )

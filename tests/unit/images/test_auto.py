"""Existing images are kept, those that a registry has are pulled, and the rest are built."""

import contextlib
import re
import tarfile
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.adapters import shell
from lab.adapters.registry import why_image_unavailable
from lab.core.errors import LabError, Refused, Unavailable
from lab.images import (
    auto,
    build,
    built_parts,
    containers,
    golang,
    node_scripts,
    nodes,
    parts,
    pull,
    shippers,
    state,
)
from lab.images.parts import Part
from lab.images.table import image_of_part
from tests.support.fakes import FakeProgress, FakeStep
from tests.support.mock_engine import MockEngine, served


class FakeImages:
    """FakeImages provides two official images, one built from them, and a registry that can fail or lack images."""

    def __init__(self):
        self.made = []
        self.asked = 0
        self.refuses = ""
        self.lacks = {}

    def parts(self, pulled=(), registry="", *, light=False):
        return [self.part(name, name in pulled) for name in ("kafka", "vault")] + [
            self.part("node", False, "kafka", "vault")
        ]

    def part(self, name, pulled, *needs):
        def make(_):
            if pulled and name in self.lacks:
                raise pull.ImageNotPulled(name, name, self.lacks[name])
            self.made.append(f"{name} {'pulled' if pulled else 'built'}")
            return {"image": name, **({"pulled": name} if pulled else {})}

        stamp = "" if needs else image_of_part(name).stamp
        return Part(
            name, make, lambda _: True, needs, settings=("pulled",) if pulled else (), stamp=stamp
        )

    def refusal(self, image, timeout_s):
        self.asked += 1
        return self.refuses


@pytest.fixture
def images(monkeypatch):
    images = FakeImages()
    monkeypatch.setattr(auto, "default_parts", images.parts)
    monkeypatch.setattr(auto.target, "is_native_platform", lambda: True)
    monkeypatch.setattr(auto, "PULLABLE_PARTS", frozenset({"kafka", "vault"}))
    monkeypatch.setattr(auto.registries, "why_image_unavailable", images.refusal)
    monkeypatch.setattr(auto, "require_disk_space", lambda way, missing: None)
    return images


def test_available_images_are_pulled_once(images):
    assert auto.ensure_images(FakeProgress()) == auto.ensure_images(FakeProgress()) == "pull"
    assert sorted(images.made) == ["kafka pulled", "node built", "vault pulled"]
    assert images.asked == 1


def test_built_images_are_kept_until_a_pull_is_requested(images):
    images.refuses = "no such host"
    assert auto.ensure_images(FakeProgress()) == "build"
    images.refuses = ""
    assert auto.ensure_images(FakeProgress()) == "build"
    assert sorted(images.made) == ["kafka built", "node built", "vault built"]
    auto.ensure_images(FakeProgress(), "pull")
    assert sorted(images.made[3:]) == ["kafka pulled", "node built", "vault pulled"]


def test_only_the_image_that_the_registry_lacks_is_built(images):
    images.lacks = {"vault": "not found"}
    progress = FakeProgress()
    assert auto.ensure_images(progress) == "pull"
    assert "Cannot pull vault; building it instead" in progress.titles
    auto.ensure_images(progress)
    assert sorted(images.made) == ["kafka pulled", "node built", "vault built"]


@pytest.mark.parametrize(
    ("user_id", "same_platform", "way"),
    [(1000, True, "pull"), (0, False, "pull"), (0, True, "build")],
)
def test_a_slow_registry_is_awaited_where_building_is_impossible(
    images, monkeypatch, tmp_path_factory, user_id, same_platform, way
):
    engine = MockEngine()
    engine.registry_delay_s = 0.2
    monkeypatch.setattr(auto, "REGISTRY_TIMEOUT_S", 0.05)
    monkeypatch.setattr(auto.registries, "why_image_unavailable", why_image_unavailable)
    monkeypatch.setattr(auto.target.os, "geteuid", lambda: user_id)
    monkeypatch.setattr(auto.target, "is_native_platform", lambda: same_platform)
    with served(engine, tmp_path_factory.mktemp("e") / "s") as host:
        monkeypatch.setattr(
            auto.registries, "address", lambda: SimpleNamespace(unencrypted_host=host)
        )
        assert auto.ensure_images(FakeProgress()) == way


@pytest.mark.parametrize("refusal", ["", "no such host"])
def test_a_light_start_gets_no_consul_vault_or_balancer_and_a_full_start_adds_only_those(
    monkeypatch, refusal
):
    made, real_parts = {}, build.default_parts

    def recorded(part):
        def make(_):
            assert part.name not in made
            made[part.name] = (
                {"pulled": part.name} if "pulled" in part.settings else {"image": part.name}
            )
            return made[part.name]

        return replace(part, make=make, is_present=bool, tools=())

    monkeypatch.setattr(
        auto,
        "default_parts",
        lambda *words, **named: list(map(recorded, real_parts(*words, **named))),
    )
    monkeypatch.setattr(auto, "registry_error", lambda *_: refusal)
    monkeypatch.setattr(auto, "require_disk_space", lambda *_: None)
    monkeypatch.setattr(auto.target, "is_native_platform", lambda: True)
    monkeypatch.setattr(auto.target, "require_same_platform", lambda: None)
    auto.ensure_images(FakeProgress(), light=True)
    light = set(made)
    assert (state.missing_image_share(light=True), state.missing_image_share() > 0) == (0, True)
    assert pull.pulled_parts() == (
        set() if refusal else {"kindest-node", "kafka", "python", "debian"}
    )
    auto.ensure_images(FakeProgress())
    assert set(made) - light == {
        name for name in made if re.search(r"consul|vault|haproxy|^node-(core|app)$", name)
    }
    assert state.missing_image_share() == 0


def build_node(monkeypatch, part):
    """Build a node image without an engine, and return the commands that ran in it and the images that it got."""
    ran, imported = [], []
    monkeypatch.setattr(
        containers, "temporary_container", lambda tag: contextlib.nullcontext("node")
    )
    monkeypatch.setattr(containers, "exec_in_container", lambda _, argv: ran.append(argv))
    monkeypatch.setattr(shell, "run", lambda argv, **_: "")
    monkeypatch.setattr(nodes, "import_images", lambda _, __, tags, drop: imported.extend(tags))
    monkeypatch.setattr(nodes, "commit_node_image", lambda _, tag: {"tag": tag})
    built_parts.part_to_build(part).make(parts.BuildContext(FakeStep(), "log", {}))
    return ran, imported


@pytest.mark.parametrize(
    ("part", "has_own_slice"), [("node-app", True), ("node-app-light", True), ("node-core", False)]
)
def test_the_kubelet_of_an_app_node_gets_a_slice_of_its_own(monkeypatch, part, has_own_slice):
    ran, _ = build_node(monkeypatch, part)
    assert any("Slice=kubeletd.slice" in argv[-1] for argv in ran) == has_own_slice


def test_the_light_core_node_holds_only_kafka_and_unpacks_it_while_it_boots(monkeypatch):
    ran, imported = build_node(monkeypatch, "node-core-light")
    assert imported == [image_of_part("kafka").tag]
    assert ["systemctl", "enable", "lab-unpack.service"] in ran


@pytest.mark.parametrize(
    ("system", "user_id", "can_build"),
    [("linux", 0, True), ("linux", 1000, False), ("darwin", 0, False)],
)
def test_an_incomplete_export_of_a_pulled_image_names_the_cause_and_the_remedy(
    monkeypatch, system, user_id, can_build
):
    monkeypatch.setattr(auto.target.sys, "platform", system)
    monkeypatch.setattr(auto.target.os, "geteuid", lambda: user_id)

    def pipe(*_, **__):
        raise LabError(
            "run docker save", "exits 1 and 0: ctr: content digest sha256:4f4f: not found"
        )

    monkeypatch.setattr(
        nodes,
        "running_containerd",
        lambda container: contextlib.nullcontext(["docker", "exec", container, "ctr"]),
    )
    monkeypatch.setattr(shell, "run", lambda argv, **_: "")
    monkeypatch.setattr(shell, "pipe", pipe)
    with pytest.raises(Unavailable, match=r"(?s)kafka:1.*sha256:4f4f.*upgrade") as failed:
        nodes.import_images(parts.BuildContext(FakeStep(), "log", {}), "container", ["kafka:1"])
    assert ("lab images build" in failed.value.next_step) == can_build


@pytest.mark.parametrize(
    ("row", "error"),
    [
        ("docker.io/kafka:1 manifest sha256:1 complete (3/3) 9.0 MiB/9.0 MiB false", None),
        (
            "docker.io/kafka:1 manifest sha256:1 incomplete (0/3) 0.0 B/9.0 MiB false",
            "(?s)lacks it: docker.io/kafka:1.*upgrade",
        ),
        (
            "docker.io/other:1 manifest sha256:1 complete (3/3) 9.0 MiB/9.0 MiB false",
            "does not list docker.io/kafka:1",
        ),
    ],
)
def test_an_import_that_succeeds_without_layers_is_refused(monkeypatch, row, error):
    listing = f"REF TYPE DIGEST STATUS SIZE UNPACKED\ndocker.io/etcd:3 manifest sha256:2 incomplete (1/3) 1 B/9 B false\n{row}\n"
    monkeypatch.setattr(
        nodes,
        "running_containerd",
        lambda container: contextlib.nullcontext(["docker", "exec", container, "ctr"]),
    )
    monkeypatch.setattr(shell, "run", lambda argv, **_: "")
    monkeypatch.setattr(shell, "pipe", lambda *_, **__: None)
    monkeypatch.setattr(
        shell,
        "run_unchecked",
        lambda argv, **_: shell.ExitResult(1, listing, "snapshotter not loaded"),
    )
    with pytest.raises(LabError, match=error) if error else contextlib.nullcontext():
        nodes.import_images(parts.BuildContext(FakeStep(), "log", {}), "container", ["kafka:1"])


def test_a_certificate_bundle_that_is_a_link_reaches_the_builder_as_a_file(monkeypatch, tmp_path):
    (tmp_path / "bundle.pem").write_text("certificates")
    (tmp_path / "link.crt").symlink_to("bundle.pem")
    packed = []

    def docker_build(argv, *, stdin, **_):
        with tarfile.open(stdin) as context:
            packed.append(context.extractfile("host-ca.crt").read())

    monkeypatch.setenv("PIP_CERT", str(tmp_path / "link.crt"))
    monkeypatch.setattr(shell, "run", docker_build)
    monkeypatch.setattr(containers, "describe_image", lambda tag: {"tag": tag})
    built_parts._build_with_pip("workload", parts.BuildContext(FakeStep(), "log", {}))
    assert packed == [b"certificates"]


def test_a_pulled_node_gives_containerd_a_finite_limit_of_open_files(tmp_path):
    unit = tmp_path / "etc/systemd/system/containerd.service"
    for file, text in (
        (unit, "[Service]\nLimitNOFILE=infinity\n"),
        (tmp_path / "etc/containerd/config.toml", ""),
    ):
        file.parent.mkdir(parents=True)
        file.write_text(text)
    shell.run(
        [
            "sh",
            "-c",
            re.sub(
                r"(?<=[ >])/(?=etc/|kind/)", f"{tmp_path}/", node_scripts.FOR_PULLED_KINDEST_NODE
            ),
        ],
        timeout_s=10,
    )
    settings = "".join(
        file.read_text() for file in (unit, *unit.parent.glob("containerd.service.d/*.conf"))
    )
    (limit,) = re.findall(r"LimitNOFILE=(.*)", settings)
    assert int(limit) > 16_384, (
        "a patched Fluent Bit may hold one file for each of this many chunks"
    )


LIMIT = "toomanyrequests: You have reached your unauthenticated pull rate limit."


@pytest.mark.parametrize("later", [False, True])
def test_a_rate_limit_advises_login_and_builds_nothing(images, later):
    images.refuses, images.lacks = ("", {"kafka": LIMIT, "vault": LIMIT}) if later else (LIMIT, {})
    with pytest.raises(Refused, match="docker login") as refused:
        auto.ensure_images(FakeProgress())
    assert refused.value.cause == LIMIT
    assert images.made == []


@pytest.mark.parametrize(("refusal", "mode"), [(LIMIT, "auto"), ("no such host", "pull")])
@pytest.mark.parametrize("user_id", [0, 1000])
def test_building_is_offered_only_to_root(images, monkeypatch, refusal, mode, user_id):
    monkeypatch.setattr(auto.target.os, "geteuid", lambda: user_id)
    images.refuses = refusal
    with pytest.raises(LabError) as failed:
        auto.ensure_images(FakeProgress(), mode)
    assert ("lab images build" in failed.value.next_step) == (user_id == 0)


@pytest.mark.parametrize("later", [False, True])
def test_a_user_who_cannot_build_reads_the_error_of_the_pull(images, monkeypatch, later):
    def parts_that_need_root(pulled, *_, **__):
        tools = () if "kafka" in pulled else ("debootstrap",)
        return [replace(images.part("kafka", "kafka" in pulled), tools=tools)]

    error = "x509: certificate signed by unknown authority"
    images.refuses, images.lacks = ("", {"kafka": error}) if later else (error, {})
    monkeypatch.setattr(auto, "default_parts", parts_that_need_root)
    monkeypatch.setattr(auto.target.os, "geteuid", lambda: 1000)

    with pytest.raises(Refused, match=f"(?s){error}.*needs root.*certificate authority"):
        auto.ensure_images(FakeProgress())


def test_the_disk_is_checked_again_before_an_image_is_built_instead_of_pulled(images, monkeypatch):
    images.lacks, checked = {"vault": "not found"}, []
    monkeypatch.setattr(auto, "require_disk_space", lambda way, missing: checked.append(way))
    auto.ensure_images(FakeProgress())
    assert checked == ["pull", "build"]


def test_pull_mode_fails_without_a_registry(images):
    images.refuses = "no such host"
    with pytest.raises(Unavailable, match="no such host"):
        auto.ensure_images(FakeProgress(), "pull", "127.0.0.1:5000")
    assert images.made == []


@pytest.mark.parametrize(
    ("registry", "asked", "here"),
    [
        ("", "kindest/node:v1.34.3@sha256:0849", "kindest/node@sha256:0849"),
        (
            "127.0.0.1:5000",
            "127.0.0.1:5000/kindest/node:v1.34.3",
            "127.0.0.1:5000/kindest/node:v1.34.3",
        ),
    ],
)
def test_the_node_is_pulled_by_its_digest_and_from_another_registry_by_its_tag(
    monkeypatch, registry, asked, here
):
    said = []
    monkeypatch.setattr(containers, "image_id", lambda tag: None)
    monkeypatch.setattr(containers, "image_architecture", lambda tag: "arm64")
    monkeypatch.setattr(pull.target, "engine_architecture", lambda: "arm64")
    monkeypatch.setattr(shell, "run", lambda argv, **_: said.append(" ".join(argv)))
    monkeypatch.setattr(
        pull.nodes, "adapt_published_node", lambda source, tag: {"source": source, "tag": tag}
    )
    made = pull.pulled_image_part(image_of_part("kindest-node"), registry).make(
        parts.BuildContext(FakeStep(), "log", {})
    )
    assert made["pulled"].startswith(asked)
    assert (made["source"][: len(here)], made["tag"]) == (here, "cascade-lab/node:v1.34.3")
    assert said == [f"docker pull --quiet {made['pulled']}", f"docker image rm {made['source']}"]


@pytest.fixture
def docker_on_arm(monkeypatch):
    """Return the commands of an engine on arm64 whose registry has every image only for amd64."""
    said = []
    monkeypatch.setattr(containers, "image_id", lambda tag: None)
    monkeypatch.setattr(containers, "image_architecture", lambda tag: "amd64")
    monkeypatch.setattr(pull.target, "engine_architecture", lambda: "arm64")
    monkeypatch.setattr(shell, "run", lambda argv, **_: said.append(" ".join(argv)))
    monkeypatch.delenv(pull.REGISTRY_VARIABLE, raising=False)
    stamp(
        image_of_part("python").stamp,
        pulled=f"mirror.example/{image_of_part('python').pulled_from}",
    )
    return said


def test_a_shipper_from_the_mirror_for_another_architecture_is_removed_and_built(
    docker_on_arm, monkeypatch
):
    def build_missing(progress, wanted):
        if "pulled" in wanted[-1].settings:
            wanted[-1].make(parts.BuildContext(FakeStep(), "log", {}))
        docker_on_arm.append(f"build {wanted[-1].name}")

    monkeypatch.setattr(build, "build_missing", build_missing)
    progress = FakeProgress()
    shippers.ensure_image(progress, image_of_part("syslog-ng"))
    name = "mirror.example/balabit/syslog-ng:3.38.1"
    assert docker_on_arm == [
        f"docker pull --quiet {name}",
        f"docker image rm {name}",
        "build syslog-ng",
    ]
    assert progress.titles == [f"Cannot pull {name}; building it instead"]


def test_fluent_bit_is_pulled_from_the_mirror_and_pushed_unless_its_architecture_differs(
    docker_on_arm, monkeypatch
):
    assert shippers.stock_images_to_push(FakeProgress()) == []
    monkeypatch.setattr(containers, "image_architecture", lambda tag: "arm64")
    assert shippers.stock_images_to_push(FakeProgress()) == ["fluent/fluent-bit:5.1.1"]
    assert (
        "docker tag mirror.example/fluent/fluent-bit:5.1.1 fluent/fluent-bit:5.1.1" in docker_on_arm
    )


def stamp(name, **made):
    parts.write_stamp(Part(name, dict, bool), {}, made)


class Engine:
    """A fake Engine holds images by tag, or by id if they have none."""

    def __init__(self, tags):
        self.tags = tags

    def attempt(self, argv, **_):
        *_, last = argv
        if argv[2] == "rm":
            self.tags = {tag: image for tag, image in self.tags.items() if last not in {tag, image}}
        return shell.ExitResult(
            0, str(sum(tag != last == image for tag, image in self.tags.items())), ""
        )


@pytest.mark.parametrize(
    ("before", "after"),
    [({"old": "old"}, {}), ({"old": "old", "user:1": "old"}, {"old": "old", "user:1": "old"})],
)
def test_a_replaced_image_is_removed_unless_it_has_another_tag(monkeypatch, before, after):
    engine = Engine(before)
    monkeypatch.setattr(shell, "run_unchecked", engine.attempt)
    stamp("kafka", tag="kafka:1", image="old")
    containers.removing_old_image("kafka", lambda _: {"tag": "kafka:1", "image": "new"})(None)
    assert engine.tags == after


def test_a_clean_build_removes_what_the_lab_made_under_any_name_and_nothing_else(
    tmp_path, monkeypatch
):
    engine = Engine(
        {
            "kafka:1": "ours",
            "debian:bookworm-slim": "ours too",
            "consul:1.2.2": "theirs",
            "<none>": "theirs",
        }
    )
    monkeypatch.setattr(shell, "run_unchecked", engine.attempt)
    monkeypatch.setattr(containers, "image_id", engine.tags.get)
    for name, tag, image in (
        ("a", "kafka:1", "ours"),
        ("b", "debian:bookworm-slim", "ours too"),
        ("c", "consul:1.2.2", "ours once"),
    ):
        stamp(name, tag=tag, image=image)
    stamp("go-kind", files={})
    monkeypatch.setattr(build, "default_parts", list)
    build.build_all(FakeProgress(), from_scratch=True)
    assert engine.tags == {"consul:1.2.2": "theirs", "<none>": "theirs"}
    assert not list((tmp_path / "stamps").iterdir())


def test_the_stamp_gives_the_origin_of_an_image(tmp_path, monkeypatch):
    stamp("cascade-lab-consul-1.2.2", image="sha256:1")
    stamp("cascade-lab-kafka-4.3.1", image="sha256:2", pulled="apache/kafka:4.3.1")
    (tmp_path / "stamps" / "cascade-lab-vault-1.1.2.json").write_text("{")
    here = {
        "cascade-lab/consul:1.2.2": "sha256:1",
        "cascade-lab/kafka:4.3.1": "sha256:2",
        "cascade-lab/vault:1.1.2": "sha256:3",
    }
    monkeypatch.setattr(containers, "image_ids", lambda: here)
    present = {row.image.part: row.source for row in state.image_states() if row.present}
    assert present == {"consul": "built", "kafka": "pulled", "vault": "unknown"}


@pytest.mark.parametrize(("said", "minor"), [("go1.26.3", 26), ("go1.9", 9), ("devel +abc", 0)])
def test_the_go_version_is_parsed(monkeypatch, said, minor):
    monkeypatch.setattr(shell, "run_unchecked", lambda argv, **_: shell.ExitResult(0, said, ""))
    assert golang._go_minor_version("go") == minor

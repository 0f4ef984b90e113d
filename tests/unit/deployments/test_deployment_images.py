"""The lab tells before the cluster starts whether an image can be had. The registry is a real server on 127.0.0.1."""

import json
import re
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.adapters import registry as registries
from lab.core.errors import Refused
from lab.core.image_names import split_image_name
from lab.core.paths import cache, project
from lab.deployments import images as deployment_images
from lab.deployments import on_kind
from lab.deployments.deployment import Deployment, ShipperWorkload
from lab.deployments.images import ImageChecker, with_checked_images
from lab.images import auto, containers, pull, shippers, target
from lab.images.components import missing_components
from tests.support.fakes import FakeProgress

ARCHITECTURES = {
    "team/shipper/manifests/1": ["amd64", "arm64"],
    "balabit/syslog-ng/manifests/3": ["amd64"],
}


class Registry(BaseHTTPRequestHandler):
    """Wants an anonymous token, as Docker Hub does, and a login for the repository `private`."""

    def do_GET(self):
        name = self.path.removeprefix("/v2/")
        if self.path.startswith("/token"):
            self.answer(200, {"token": "anonymous"})
        elif self.headers["Authorization"] != "Bearer anonymous" or name.startswith("private"):
            self.answer(401, {})
        elif name in ARCHITECTURES:
            self.answer(
                200,
                {
                    "manifests": [
                        {"platform": {"os": "linux", "architecture": one}}
                        for one in ARCHITECTURES[name]
                    ]
                },
            )
        else:
            self.answer(404, {})

    def answer(self, status, body):
        self.send_response(status)
        self.send_header(
            "WWW-Authenticate", f'Bearer realm="http://{self.headers["Host"]}/token",service="test"'
        )
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        pass


@pytest.fixture(autouse=True)
def stopped_lab_with_built_images(monkeypatch):
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(pull, "has_default_images", lambda: True)
    monkeypatch.setattr(target, "HOST_ARCH", "arm64")
    monkeypatch.delenv(pull.REGISTRY_VARIABLE, raising=False)


@pytest.fixture(scope="module")
def registry():
    with ThreadingHTTPServer(("127.0.0.1", 0), Registry) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture
def closed():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{unused.getsockname()[1]}"


def notes(images, components=(), *, dry_run=False):
    check = ImageChecker(dry_run=dry_run).check(images, components)
    return [*check.substitutions, *check.unchecked]


def test_an_image_in_its_registry_or_in_the_mirror_is_accepted(registry, monkeypatch):
    assert notes([f"{registry}/team/shipper:1"]) == []
    monkeypatch.setenv(pull.REGISTRY_VARIABLE, registry)
    assert notes(["team/shipper:1"]) == []


@pytest.mark.parametrize("name", ["team/shipper:2", "otel/opentelemetry-collector-contrib:0.999"])
def test_a_wrong_tag_is_refused_even_if_the_lab_builds_the_program(registry, name):
    with pytest.raises(Refused, match="correct the image's name and tag"):
        notes([f"{registry}/{name}"])


def test_without_a_registry_only_an_image_in_the_stopped_engine_is_accepted(closed):
    store = cache() / "engine" / "image" / "overlay2" / "repositories.json"
    store.parent.mkdir(parents=True)
    store.write_text(
        json.dumps({"Repositories": {f"{closed}/mine": {f"{closed}/mine:latest": "sha256:1"}}})
    )
    assert notes([f"{closed}/mine"]) == []
    with pytest.raises(Refused, match=f"(?s)get the image {closed}/mine:2.*does not answer"):
        notes([f"{closed}/mine", f"{closed}/mine:2"])


def test_a_private_image_is_reported_as_unchecked(registry):
    assert "needs a login" in notes([f"{registry}/private:1"])[0]


def test_the_labs_build_stands_in_for_an_image_of_another_architecture(registry):
    (note,) = notes([f"{registry}/balabit/syslog-ng:3"])
    assert (
        "own build of syslog-ng 3.38.1, because its registry has it only for amd64, not for arm64"
        in note
    )


def test_the_labs_build_stands_in_only_if_it_has_the_components(closed):
    image = f"{closed}/otel/opentelemetry-collector-contrib:0.158.0"
    (note,) = notes([image], ["receivers.filelog", "processors.k8s_attributes"])
    assert f"{image} is replaced by the lab's own build" in note
    for name in (image, "cascade-lab/otel-collector:0.165.0"):
        with pytest.raises(Refused, match=r"lacks processors\.tail_sampling\n"):
            notes([name], ["receivers.filelog", "processors.tail_sampling"])


def test_no_image_is_advised_that_also_lacks_a_removed_component(closed):
    with pytest.raises(Refused, match=r"removed from the Collector in 0\.131\.0"):
        notes([f"{closed}/otel/opentelemetry-collector-contrib:0.158.0"], ["exporters.loki"])
    with pytest.raises(Refused, match=r"bring \S+:0\.130\.0 into Docker"):
        notes([f"{closed}/otel/opentelemetry-collector-contrib:0.130.0"], ["exporters.loki"])


def test_a_dry_run_asks_neither_docker_nor_a_registry(monkeypatch, closed):
    monkeypatch.setattr(deployment_images, "ping", lambda *_: pytest.fail("it asked Docker"))
    monkeypatch.setattr(registries, "look_up", lambda *_, **__: pytest.fail("it asked a registry"))
    own = "cascade-lab/otel-collector:0.165.0"
    with pytest.raises(Refused, match=r"lacks processors\.tail_sampling"):
        notes([own], ["processors.tail_sampling"], dry_run=True)

    monkeypatch.setattr(pull, "has_default_images", lambda: False)
    mine, collector = notes(
        [f"{closed}/mine:2", f"{closed}/opentelemetry-collector-k8s:1", own],
        ["processors.tail_sampling"],
        dry_run=True,
    )
    assert f"The image {closed}/mine:2 is unchecked" in mine
    assert "is unchecked" in collector
    assert "own build of otel-collector" in collector


COLLECTOR = "otel/opentelemetry-collector-contrib:0.158.0"


class Engine:
    """Stands in for a running engine, whose registry gives the listed answers in turn."""

    def __init__(self, monkeypatch, *outcomes, images=()):
        self.images, self.timeouts_s, self.outcomes = set(images), [], list(outcomes)
        monkeypatch.setattr(deployment_images, "ping", lambda *_: "answers")
        monkeypatch.setattr(registries, "look_up", self.look_up)
        monkeypatch.setattr(target, "engine_architecture", lambda: "arm64")
        monkeypatch.setattr(
            containers, "image_architecture", lambda tag: "arm64" if tag in self.images else None
        )
        monkeypatch.setattr(
            on_kind, "image_id", lambda tag: f"id of {tag}" if tag in self.images else None
        )
        monkeypatch.setattr(pull, "pull_as", lambda _, tag: self.images.add(tag))
        monkeypatch.setattr(shippers, "ensure_image", lambda _, image: self.images.add(image.tag))

    def look_up(self, _image, _architecture, timeout_s, **_):
        self.timeouts_s.append(timeout_s)
        return registries.Answer(self.outcomes.pop(0))

    def load_images(self, _progress, images, _roles):
        self.loaded = images

    def run(self, *images):
        """Check and load one deployment for each image, and return their substitutions."""
        workload = ShipperWorkload("DaemonSet", "logging", "agent", "main", {})
        checked, _ = with_checked_images(
            [
                Deployment("a", "chart", "otel-collector", (), workload, (one,), (), (), "0")
                for one in images
            ]
        )
        on_kind.load_images(FakeProgress(), self, checked)
        return [deployment.substitutions for deployment in checked]


@pytest.mark.parametrize(
    ("outcomes", "present"),
    [(("found", "found"), ()), ((), (COLLECTOR,))],
    ids=["pulled", "present"],
)
def test_an_available_image_is_loaded_under_its_own_name(monkeypatch, outcomes, present):
    engine = Engine(monkeypatch, *outcomes, images=present)
    assert engine.run(COLLECTOR) == [()]
    assert engine.loaded == [on_kind.EngineImage(COLLECTOR, f"id of {COLLECTOR}", COLLECTOR)]


def test_a_registry_that_fails_after_the_plan_never_causes_a_silent_replacement(monkeypatch):
    with pytest.raises(Refused, match="does not answer"):
        Engine(monkeypatch, "found", "no answer").run(COLLECTOR)


def test_a_replacement_in_the_plan_happens_even_if_the_registry_answers_later(monkeypatch):
    engine, own = (
        Engine(monkeypatch, "no answer", "found", "found"),
        "cascade-lab/otel-collector:0.165.0",
    )
    assert ["is replaced by" in sentence for (sentence,) in engine.run(COLLECTOR, COLLECTOR)] == [
        True,
        True,
    ]
    assert engine.loaded == [on_kind.EngineImage(own, f"id of {own}", COLLECTOR)]


def test_a_user_who_cannot_build_images_waits_for_a_slow_registry(monkeypatch):
    monkeypatch.setattr(auto.target.os, "geteuid", lambda: 1000)
    engine = Engine(monkeypatch, "found")
    notes([COLLECTOR])
    assert engine.timeouts_s == [auto.REGISTRY_LONG_TIMEOUT_S]


def test_every_component_in_the_collectors_source_is_listed():
    source = (project() / "images" / "otel-collector" / "main.go").read_text()
    built = re.findall(
        r"(\w+)(receiver|processor|exporter|connector|extension)\.NewFactory", source
    )
    spelt = {
        "healthcheck": "health_check",
        "memorylimiter": "memory_limiter",
        "probabilisticsampler": "probabilistic_sampler",
    }
    assert len(built) > 20
    assert (
        missing_components(
            "otel-collector", [f"{kind}s.{spelt.get(name, name)}" for name, kind in built]
        )
        == []
    )


@pytest.mark.parametrize(
    ("image", "parts"),
    [
        ("busybox", ("docker.io", "library/busybox", "latest")),
        ("index.docker.io/a/b:1", ("docker.io", "a/b", "1")),
        ("localhost/b", ("localhost", "b", "latest")),
        ("registry:5000/a/b:1@sha256:ab", ("registry:5000", "a/b", "sha256:ab")),
    ],
)
def test_image_names_get_dockers_defaults(image, parts):
    assert split_image_name(image) == parts

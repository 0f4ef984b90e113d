"""The lab tells before the cluster starts whether an image can be had. The registry is a real server on 127.0.0.1."""

import json
import re
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.core.errors import Refused
from lab.core.image_names import split_image_name
from lab.core.paths import cache, project
from lab.images import deployment_images, pull, target
from lab.images.components import missing_components
from lab.images.deployment_images import require_obtainable

ARCHITECTURES = {"team/shipper/manifests/1": ["amd64", "arm64"], "balabit/syslog-ng/manifests/3": ["amd64"]}


class Registry(BaseHTTPRequestHandler):
    """Wants an anonymous token, as Docker Hub does, and a login for the repository `private`."""

    def do_GET(self):
        name = self.path.removeprefix("/v2/")
        if self.path.startswith("/token"):
            self.answer(200, {"token": "anonymous"})
        elif self.headers["Authorization"] != "Bearer anonymous" or name.startswith("private"):
            self.answer(401, {})
        elif name in ARCHITECTURES:
            self.answer(200, {"manifests": [{"platform": {"os": "linux", "architecture": one}} for one in ARCHITECTURES[name]]})
        else:
            self.answer(404, {})

    def answer(self, status, body):
        self.send_response(status)
        self.send_header("WWW-Authenticate", f'Bearer realm="http://{self.headers["Host"]}/token",service="test"')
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


def test_an_image_in_its_registry_or_in_the_mirror_is_accepted(registry, monkeypatch):
    assert require_obtainable([f"{registry}/team/shipper:1"]) == []
    monkeypatch.setenv(pull.REGISTRY_VARIABLE, registry)
    assert require_obtainable(["team/shipper:1"]) == []


@pytest.mark.parametrize("name", ["team/shipper:2", "otel/opentelemetry-collector-contrib:0.999"])
def test_a_wrong_tag_is_refused_even_if_the_lab_builds_the_program(registry, name):
    with pytest.raises(Refused, match="correct the image's name and tag"):
        require_obtainable([f"{registry}/{name}"])


def test_without_a_registry_only_an_image_in_the_stopped_engine_is_accepted(closed):
    store = cache() / "engine" / "image" / "overlay2" / "repositories.json"
    store.parent.mkdir(parents=True)
    store.write_text(json.dumps({"Repositories": {f"{closed}/mine": {f"{closed}/mine:latest": "sha256:1"}}}))
    assert require_obtainable([f"{closed}/mine"]) == []
    with pytest.raises(Refused, match=f"(?s)get the image {closed}/mine:2.*does not answer"):
        require_obtainable([f"{closed}/mine", f"{closed}/mine:2"])


def test_a_private_image_is_reported_as_unchecked(registry):
    assert "needs a login" in require_obtainable([f"{registry}/private:1"])[0]


def test_the_labs_build_stands_in_for_an_image_of_another_architecture(registry):
    (note,) = require_obtainable([f"{registry}/balabit/syslog-ng:3"])
    assert "own build of syslog-ng 3.38.1, because its registry has it only for amd64, not for arm64" in note


def test_the_labs_build_stands_in_only_if_it_has_the_components(closed):
    image = f"{closed}/otel/opentelemetry-collector-contrib:0.158.0"
    (note,) = require_obtainable([image], ["receivers.filelog", "processors.k8s_attributes"])
    assert f"{image} is replaced by the lab's own build" in note
    for name in (image, "cascade-lab/otel-collector:0.165.0"):
        with pytest.raises(Refused, match=r"lacks processors\.tail_sampling\n"):
            require_obtainable([name], ["receivers.filelog", "processors.tail_sampling"])


def test_every_component_in_the_collectors_source_is_listed():
    source = (project() / "images" / "otel-collector" / "main.go").read_text()
    built = re.findall(r"(\w+)(receiver|processor|exporter|connector|extension)\.NewFactory", source)
    spelt = {"healthcheck": "health_check", "memorylimiter": "memory_limiter", "probabilisticsampler": "probabilistic_sampler"}
    assert len(built) > 20
    assert missing_components("otel-collector", [f"{kind}s.{spelt.get(name, name)}" for name, kind in built]) == []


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

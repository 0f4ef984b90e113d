"""Lists all images with their names, official sources and build dependencies.

Manifests and kind-config.yaml use these names. Pulled and built images both get the lab's own names, because an official name should only
mean the publisher's image.
"""

from dataclasses import dataclass

from lab.core.image_names import LIGHT_TAG_SUFFIX
from lab.experiments.runtime import DOCKERD, DOCKERD_FLUENTD
from lab.images import versions


@dataclass(frozen=True, slots=True)
class Image:
    """Describes one of the lab's container images.

    Args:
        part: the part (lab.images.build) that builds it.
        version: the tag.
        needs: parts that must be built before.
        on: where it is used: as a "node", on "core" or "app" nodes, "beside" the nodes, or only to "build" other images.
        built_from: short description of the build.
        pulled_from: official name to pull; None if the image is always built.
        name: its name after `cascade-lab/`, if that is not the part's.
    """

    part: str
    version: str
    needs: tuple[str, ...]
    on: str
    built_from: str
    pulled_from: str | None = None
    name: str = ""

    @property
    def tag(self) -> str:
        """Return the image's name in the engine, as `name:version`."""
        return f"cascade-lab/{self.name or self.part}:{self.version}"

    @property
    def stamp(self) -> str:
        """Return the name of the image's stamp file."""
        return self.tag.replace("/", "-").replace(":", "-")


def _other_version_image(name: str, version: str, on: str) -> Image:
    """Describe another version of a Go program's image."""
    recipe = f"{name}-{version}"
    return Image(recipe, version, ("debian", f"go-{recipe}"), on, f"Go modules with the pins in images/{recipe}", name=name)


NODE_IMAGE_VERSION = f"v{versions.KUBERNETES}"

IMAGES: tuple[Image, ...] = (
    Image("debian", versions.DEBIAN, (), "build", "debootstrap, minbase, without manuals", f"debian:{versions.DEBIAN}-slim"),
    Image("node-base", NODE_IMAGE_VERSION, ("debian", "go-kind"), "build", "Debian's systemd and containerd with kind's own files"),
    Image(
        "kindest-node",
        NODE_IMAGE_VERSION,
        ("node-base", "go-kubernetes", "go-coredns", "go-etcd", "go-pause"),
        "node",
        "node-base with Kubernetes and CoreDNS from conda-forge; etcd and pause from Go modules",
        f"kindest/node:{NODE_IMAGE_VERSION}@{versions.NODE_DIGEST}",
        name="node",
    ),
    # Consul is never pulled: compared versions must be built with the same toolchain (lab/images/versions.py).
    Image("consul", versions.CONSUL, ("debian", "go-consul"), "core app", "Go modules with the pins of its release"),
    Image(
        "kafka",
        versions.KAFKA,
        ("debian", "jars"),
        "core",
        "Maven jars by jars.lock on Debian's OpenJDK 17",
        f"apache/kafka:{versions.KAFKA}",
    ),
    Image("python", versions.PYTHON, ("debian",), "build", "Debian's Python 3.11", f"python:{versions.PYTHON}-slim-{versions.DEBIAN}"),
    Image("haproxy", versions.HAPROXY, ("debian",), "core", "Debian's HAProxy 2.6", f"haproxy:{versions.HAPROXY}"),
    Image("vault", versions.VAULT, ("debian", "go-vault"), "core", "Go modules with the pins of its release", f"vault:{versions.VAULT}"),
    Image(
        "consul-template",
        versions.CONSUL_TEMPLATE,
        ("debian", "go-consul-template"),
        "core",
        "Go modules",
        f"hashicorp/consul-template:{versions.CONSUL_TEMPLATE}",
    ),
    Image("workload", "1", ("python",), "app", "images/workload: app, logger and metrics sidecar"),
    Image("node-agent", "1", ("python",), "beside", "Python for lab/agent"),
    Image(
        "node-core",
        NODE_IMAGE_VERSION,
        ("kindest-node", "kafka", "consul", "vault", "haproxy", "consul-template"),
        "node",
        "the node image with the core's images in its store",
    ),
    Image(
        "node-app",
        NODE_IMAGE_VERSION,
        ("kindest-node", "workload", "consul"),
        "node",
        "the node image with the workload's images in its store",
    ),
)


def _light_node_image(name: str, image: str) -> Image:
    """Describe the variant of a node image that has only this one of the lab's images in its store."""
    built_from = f"the node image with only {image} in its store, for a shipper test"
    return Image(f"{name}-light", f"{NODE_IMAGE_VERSION}{LIGHT_TAG_SUFFIX}", ("kindest-node", image), "node", built_from, name=name)


LIGHT_PARTS = ("kindest-node", "kafka", "workload", "node-agent", "node-core-light", "node-app-light")
"""The cluster of a shipper test runs these images."""

ON_REQUEST_IMAGES: tuple[Image, ...] = (
    _light_node_image("node-core", "kafka"),
    _light_node_image("node-app", "workload"),
    *(_other_version_image("consul", version, "core app") for version in versions.CONSUL_RECIPES if version != versions.CONSUL),
    _other_version_image("vault", versions.VAULT_RAFT, "core"),
    Image(
        DOCKERD.part,
        NODE_IMAGE_VERSION,
        ("go-cri-dockerd",),
        "node",
        "the app node's image with Debian's dockerd, and cri-dockerd from Go modules",
    ),
    Image(
        DOCKERD_FLUENTD.part,
        NODE_IMAGE_VERSION,
        (DOCKERD.part, "go-fluentd-collector"),
        "node",
        "the same with Docker's logging driver fluentd and images/fluentd-collector",
    ),
    Image("rsyslog", "1", ("debian",), "app", "Debian's rsyslog with omkafka, and images/rsyslog"),
    Image("syslog-ng", "3.38.1", ("debian",), "app", "Debian's syslog-ng with its Kafka module", "balabit/syslog-ng:3.38.1"),
    Image(
        "otel-collector",
        "0.165.0",
        ("debian", "go-otel-collector"),
        "app",
        "Go modules, with only the components in images/otel-collector",
        "otel/opentelemetry-collector-contrib:0.165.0",
    ),
    Image(
        "filebeat",
        "9.5.0",
        ("debian", "go-filebeat"),
        "app",
        "Go modules from before the release, without the plugins for clouds",
        "docker.elastic.co/beats/filebeat:9.5.0",
    ),
    Image(
        "opensearch",
        versions.OPENSEARCH,
        ("kafka", "opensearch-zip"),
        "core",
        "Maven's archive without plugins, on the Java of Kafka's image",
        f"opensearchproject/opensearch:{versions.OPENSEARCH}",
    ),
    Image("receiver", "1", ("python",), "core", "Python and cramjam, for the receiver of a shipper test"),
    Image("locust", "1", ("python",), "core", "Locust from PyPI, for an existing cluster"),
)
"""Only some experiments need these images. They are built on first use, and loaded into the nodes of the running cluster."""


def start_images(*, light: bool = False) -> list[Image]:
    """Return the images that a new cluster runs: all of the default set, or with `light` those of a shipper test."""
    return list(map(image_of_part, LIGHT_PARTS)) if light else [image for image in IMAGES if image.on != "build"]


def image_of_part(part: str) -> Image:
    """Return the image that a part builds."""
    return next(image for image in (*IMAGES, *ON_REQUEST_IMAGES) if image.part == part)

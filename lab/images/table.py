"""Lists all of the lab's images with their names, official sources and build dependencies.

Manifests and kind-config.yaml use these names. Pulled and built images both get the lab's own
names, because an official name should only mean the publisher's image. `lab.images.built_parts`
says how each image is built.
"""

from dataclasses import dataclass

from lab.core.image_names import LIGHT_TAG_SUFFIX
from lab.experiments.runtime import DOCKERD, DOCKERD_FLUENTD
from lab.images import versions

NODE_IMAGE_VERSION = f"v{versions.KUBERNETES}"


@dataclass(frozen=True, slots=True)
class Image:
    """Describes one of the lab's container images.

    Args:
        part: the name of the part (see `lab.images.parts`) that makes the image.
        version: what follows the colon in the image's tag.
        needs: the parts that must be made before the image can be built.
        on: where the image is used: as a "node", on "core" or "app" nodes or both ("core app"),
            "beside" the nodes, or only to "build" other images.
        built_from: a short description of the build, for `lab images list`.
        pulled_from: the official name to pull, or None if the image is always built.
        name: what follows "cascade-lab/" in the tag, if that is not the part's name.
    """

    part: str
    version: str
    needs: tuple[str, ...]
    on: str
    built_from: str
    pulled_from: str | None = None
    name: str = ""

    @property
    def recipe(self) -> str:
        """Return the name of the folder below images/ that all versions of the image share."""
        return self.name or self.part

    @property
    def tag(self) -> str:
        """Return the image's name in the engine, such as "cascade-lab/consul:1.2.2"."""
        return f"cascade-lab/{self.name or self.part}:{self.version}"

    @property
    def stamp(self) -> str:
        """Return the name of the image's stamp, such as "cascade-lab-consul-1.2.2"."""
        return self.tag.replace("/", "-").replace(":", "-")


IMAGES: tuple[Image, ...] = (
    Image(
        "debian",
        versions.DEBIAN,
        needs=(),
        on="build",
        built_from="debootstrap, minbase, without manuals",
        pulled_from=f"debian:{versions.DEBIAN}-slim",
    ),
    Image(
        "node-base",
        NODE_IMAGE_VERSION,
        needs=("debian", "go-kind"),
        on="build",
        built_from="Debian's systemd and containerd with kind's own files",
    ),
    Image(
        "kindest-node",
        NODE_IMAGE_VERSION,
        needs=("node-base", "go-kubernetes", "go-coredns", "go-etcd", "go-pause"),
        on="node",
        built_from=(
            "node-base with Kubernetes and CoreDNS from conda-forge; etcd and pause from Go modules"
        ),
        pulled_from=f"kindest/node:{NODE_IMAGE_VERSION}@{versions.NODE_DIGEST}",
        name="node",
    ),
    # Consul is never pulled, because compared versions must be built with the same toolchain.
    Image(
        "consul",
        versions.CONSUL,
        needs=("debian", "go-consul"),
        on="core app",
        built_from="Go modules with the pins of its release",
    ),
    Image(
        "kafka",
        versions.KAFKA,
        needs=("debian", "jars"),
        on="core",
        built_from="Maven jars by jars.lock on Debian's OpenJDK 17",
        pulled_from=f"apache/kafka:{versions.KAFKA}",
    ),
    Image(
        "python",
        versions.PYTHON,
        needs=("debian",),
        on="build",
        built_from="Debian's Python 3.11",
        pulled_from=f"python:{versions.PYTHON}-slim-{versions.DEBIAN}",
    ),
    Image(
        "haproxy",
        versions.HAPROXY,
        needs=("debian",),
        on="core",
        built_from="Debian's HAProxy 2.6",
        pulled_from=f"haproxy:{versions.HAPROXY}",
    ),
    Image(
        "vault",
        versions.VAULT,
        needs=("debian", "go-vault"),
        on="core",
        built_from="Go modules with the pins of its release",
        pulled_from=f"vault:{versions.VAULT}",
    ),
    Image(
        "consul-template",
        versions.CONSUL_TEMPLATE,
        needs=("debian", "go-consul-template"),
        on="core",
        built_from="Go modules",
        pulled_from=f"hashicorp/consul-template:{versions.CONSUL_TEMPLATE}",
    ),
    Image(
        "workload",
        "1",
        needs=("python",),
        on="app",
        built_from="images/workload: app, logger and metrics sidecar",
    ),
    Image("node-agent", "1", needs=("python",), on="beside", built_from="Python for lab/agent"),
    Image(
        "node-core",
        NODE_IMAGE_VERSION,
        needs=("kindest-node", "kafka", "consul", "vault", "haproxy", "consul-template"),
        on="node",
        built_from="the node image with the core's images in its store",
    ),
    Image(
        "node-app",
        NODE_IMAGE_VERSION,
        needs=("kindest-node", "workload", "consul"),
        on="node",
        built_from="the node image with the workload's images in its store",
    ),
)
"""These are the default images: those of a new cluster, and those that they are built on."""


def _light_node_image(name: str, stored_part: str) -> Image:
    """Describe the variant of a node image that has only one of the lab's images in its store."""
    return Image(
        f"{name}-light",
        f"{NODE_IMAGE_VERSION}{LIGHT_TAG_SUFFIX}",
        needs=("kindest-node", stored_part),
        on="node",
        built_from=f"the node image with only {stored_part} in its store, for a shipper test",
        name=name,
    )


def _other_version_image(name: str, version: str, on: str) -> Image:
    """Describe the image of a version of Consul or Vault that is not the default."""
    part = f"{name}-{version}"
    built_from = f"Go modules with the pins in images/{part}"
    return Image(part, version, ("debian", f"go-{part}"), on, built_from, name=name)


_OTHER_CONSULS = [version for version in versions.CONSUL_RECIPES if version != versions.CONSUL]

ON_REQUEST_IMAGES: tuple[Image, ...] = (
    _light_node_image("node-core", "kafka"),
    _light_node_image("node-app", "workload"),
    *(_other_version_image("consul", version, on="core app") for version in _OTHER_CONSULS),
    _other_version_image("vault", versions.VAULT_RAFT, on="core"),
    Image(
        DOCKERD.part,
        NODE_IMAGE_VERSION,
        needs=("go-cri-dockerd",),
        on="node",
        built_from="the app node's image with Debian's dockerd, and cri-dockerd from Go modules",
    ),
    Image(
        DOCKERD_FLUENTD.part,
        NODE_IMAGE_VERSION,
        needs=(DOCKERD.part, "go-fluentd-collector"),
        on="node",
        built_from="the same with Docker's logging driver fluentd and images/fluentd-collector",
    ),
    Image(
        "rsyslog",
        "1",
        needs=("debian",),
        on="app",
        built_from="Debian's rsyslog with omkafka, and images/rsyslog",
    ),
    Image(
        "syslog-ng",
        "3.38.1",
        needs=("debian",),
        on="app",
        built_from="Debian's syslog-ng with its Kafka module",
        pulled_from="balabit/syslog-ng:3.38.1",
    ),
    Image(
        "otel-collector",
        "0.165.0",
        needs=("debian", "go-otel-collector"),
        on="app",
        built_from="Go modules, with only the components in images/otel-collector",
        pulled_from="otel/opentelemetry-collector-contrib:0.165.0",
    ),
    Image(
        "filebeat",
        "9.5.0",
        needs=("debian", "go-filebeat"),
        on="app",
        built_from="Go modules from before the release, without the plugins for clouds",
        pulled_from="docker.elastic.co/beats/filebeat:9.5.0",
    ),
    Image(
        "opensearch",
        versions.OPENSEARCH,
        needs=("kafka", "opensearch-zip"),
        on="core",
        built_from="Maven's archive without plugins, on the Java of Kafka's image",
        pulled_from=f"opensearchproject/opensearch:{versions.OPENSEARCH}",
    ),
    Image(
        "receiver",
        "1",
        needs=("python",),
        on="core",
        built_from="Python and cramjam, for the receiver of a shipper test",
    ),
    Image(
        "locust",
        "1",
        needs=("python",),
        on="core",
        built_from="Locust from PyPI, for an existing cluster",
    ),
)
"""Only some runs need these images, so they are made on first use. Those of pods are then loaded
into the nodes of the running cluster."""

ALL_IMAGES = (*IMAGES, *ON_REQUEST_IMAGES)

LIGHT_PARTS = (
    "kindest-node",
    "kafka",
    "workload",
    "node-agent",
    "node-core-light",
    "node-app-light",
)
"""The *light* cluster of a shipper test runs only these images."""


def start_images(*, light: bool = False) -> list[Image]:
    """Return the images that a new cluster runs, or with `light` those of a shipper test."""
    if light:
        return [image_of_part(part) for part in LIGHT_PARTS]
    return [image for image in IMAGES if image.on != "build"]


def image_of_part(part: str) -> Image:
    """Return the image that a part makes. The name must be in the table."""
    return next(image for image in ALL_IMAGES if image.part == part)

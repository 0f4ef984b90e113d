"""Defines a shipper's *deployment*: the Kubernetes objects to install, and what they expect.

A user names an input (`ShipperInput`), such as a chart, manifests or a config file.
`lab.logs.load` turns it into a `Deployment`, and `lab.logs.install` installs that together with
servers that stand in for the user's brokers and HTTP destinations.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from pydantic import Field

from lab.core.strict import Strict

Object = dict[str, Any]
InputKind = Literal["chart", "manifests", "config"]
SecurityProtocol = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
OutputKind = Literal["kafka", "opensearch", "otlp-grpc", "otlp-http", "loki", "splunk", "json"]
"""`opensearch` is the bulk API, also of Elasticsearch. `json` is any other POST of JSON or text."""

OWNER_LABEL = "cascade-lab/shipper"
"""All objects and pods of a deployment have this label, with its name."""
EVERY_LINE = "*"
"""This is the `Output.route` of an output that gets all lines."""
OTHER_PROGRAM = "other"
"""This is the `Deployment.program` of a shipper whose config the lab does not read."""
DEPLOYMENT_NOTE_HEADINGS = {
    "substitutions": "The lab supplied or changed",
    "left_out": "The lab left out",
    "filters": "The config drops lines on purpose",
    "warnings": "Warnings",
}
"""Pages list these fields of a deployment under these headings."""


class ShipperInput(Strict):
    """Names a shipper as a team keeps it in git."""

    path: str = Field(
        description="a Helm chart, manifests (file, folder or kustomization), a config file, "
        "or a stock shipper's name"
    )
    values: list[str] = Field(
        default_factory=list, description="values files of a chart, as for helm --values"
    )
    set_values: list[str] = Field(
        default_factory=list,
        description="single values of a chart, as for helm --set; "
        "for other inputs, variables as NAME=VALUE",
    )
    version: str = Field(
        "", description="version of a chart in a repository, as for helm --version"
    )
    namespace: str = Field("", description="namespace of the objects that name none")
    program: str = Field(
        "",
        description="program that reads the config, if the lab does not recognise it; "
        "`other` leaves the config unread",
    )
    image: str = Field(
        "", description="image to run instead of the input's own, or of the program's stock image"
    )
    release: str = Field(
        "",
        description="name of a chart's release, or of the release to test if a wrapper has several",
    )
    skip_init_containers: list[str] = Field(
        default_factory=list, description="init containers to leave out, by name"
    )
    destination: list[str] = Field(
        default_factory=list,
        repr=False,
        description="destinations as KIND=URL of a program whose config is unread; "
        "only in a shipper test",
    )


@dataclass(frozen=True, slots=True)
class Login:
    """Holds a SASL login that the lab's Kafka must accept.

    `mechanism` is PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
    """

    mechanism: str
    user: str
    password: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class BrokerAddress:
    """Says at which host name or IP address the shipper expects a broker, and how it connects."""

    host: str
    port: int
    protocol: SecurityProtocol = "PLAINTEXT"
    login: Login | None = None
    client_certificate: bool = False


@dataclass(frozen=True, slots=True)
class BrokerCertificate:
    """Holds, in PEM, the lab's CA and a certificate for all brokers and servers (key: PKCS #8)."""

    ca: str
    certificate: str
    key: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class HttpAddress:
    """Says where the shipper expects an HTTP or gRPC server, and how it connects.

    `login` is the header that the server must demand, such as `("Authorization", "Bearer abc")`.
    """

    host: str
    port: int
    tls: bool = False
    client_certificate: bool = False
    login: tuple[str, str] | None = field(default=None, repr=False)


@dataclass(frozen=True, slots=True)
class Output:
    """Describes an output of a shipper's config. The lab counts each output's lines separately.

    Args:
        topics: the Kafka topics among which the output chooses for each line. `*` stands for a part
            that is computed at run time.
        route: a key that is equal for outputs that get the same lines. It is `EVERY_LINE` for an
            output that gets all lines, and empty if the lines are unknown.
        addresses: the servers among which the output chooses, unless it writes to Kafka.
    """

    topics: tuple[str, ...]
    route: str = ""
    kind: OutputKind = "kafka"
    addresses: tuple[HttpAddress, ...] = ()

    @property
    def title(self) -> str:
        """Return the output's name in results: its topics, or else its addresses."""
        if self.topics:
            return ", ".join(self.topics)
        return ", ".join(f"{address.host}:{address.port}" for address in self.addresses)


@dataclass(frozen=True, slots=True, order=True)
class RateLimit:
    """Describes a filter that drops the lines above an average rate, measured over `window_s`."""

    lines_per_s: float
    window_s: float


@dataclass(frozen=True, slots=True)
class ShipperWorkload:
    """Locates the shipper's container among the objects. `selector` has the labels of its pods."""

    kind: str
    namespace: str
    name: str
    container: str
    selector: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Deployment:
    """Holds what the lab installs for one shipper, and what it has learned from the config.

    Only `objects`, `secrets`, logins and keys contain secrets; never store or print them.

    Args:
        name: the shipper's name in plans and reports.
        program: a key of `lab.logs.formats.table.FORMATS`, or `OTHER_PROGRAM`.
        objects: the objects to apply, with namespaces and stand-ins for secrets and certificates.
        brokers: the addresses that must lead to the lab's Kafka.
        topics: a regular expression for each topic, or family of computed topics, of the outputs.
        digest: a hash of the input's files, which changes when one of them is edited.
        certificate: the certificate that the brokers and servers must present, if any uses TLS.
        state_paths: the folders, files and file patterns on the nodes for offsets and buffers.
        metrics_port: the port of the shipper's own metrics, if the config turns them on.
        flush_s: the longest time for which the config holds a line back.
        filters: a sentence for each setting that drops or samples lines on purpose.
        samples: whether one of these settings may drop lines by chance or by a count.
        rate_limit: the lowest limit on the rate among these settings.
        retry_pause_s: the longest pause between retries; infinite if the pauses grow without limit.
        line_age_s_max: the age at which a Kafka output drops a line; None if the config is unread.
        outputs: the config's outputs. Those whose lines cannot be told apart are merged.
        tested: the paths of the config's inputs that read the logs of the lab's pods.
        untested: a sentence for each part of the config about which a shipper test says nothing.
        substitutions: a sentence for each thing that the lab supplies or changes.
        left_out: a sentence for each object that is not installed.
        secrets: the values that must not appear in any output.
        topic_names: the topics whose whole name is known before the shipper runs.
        discovery_s: the longest time until the shipper notices a new log file.
        warnings: a sentence with advice for each thing that may not work in the lab.
        config_files: the config files that were read, by their names in messages.
        components: the plugins that the Collector or Filebeat needs, such as `receivers.filelog`.
        stand_in_images: the lab's images that run in place of some of `images`, by replaced name.
        program_title: the program's name in sentences, if it is `OTHER_PROGRAM`.
        needed_options: the options of a shipper test without which the config reads no test line.
        cannot_start: whether the official image rejects the config. The first warning says why.
    """

    name: str
    kind: InputKind
    program: str
    objects: tuple[Object, ...] = field(repr=False)
    workload: ShipperWorkload
    images: tuple[str, ...]
    brokers: tuple[BrokerAddress, ...]
    topics: tuple[str, ...]
    digest: str
    certificate: BrokerCertificate | None = None
    state_paths: tuple[str, ...] = ()
    metrics_port: int | None = None
    flush_s: float = 0.0
    filters: tuple[str, ...] = ()
    samples: bool = False
    rate_limit: RateLimit | None = None
    retry_pause_s: float = 0.0
    line_age_s_max: float | None = None
    outputs: tuple[Output, ...] = ()
    tested: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    substitutions: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    secrets: frozenset[str] = field(default=frozenset(), repr=False)
    topic_names: tuple[str, ...] = ()
    discovery_s: float = 0.0
    warnings: tuple[str, ...] = ()
    config_files: tuple[str, ...] = ()
    components: tuple[str, ...] = ()
    stand_in_images: Mapping[str, str] = field(default_factory=dict)
    program_title: str = ""
    needed_options: tuple[str, ...] = ()
    cannot_start: bool = False

    def redact(self, text: str) -> str:
        """Return the text, such as a shipper's log, without the values of secrets."""
        return redact(text, self.secrets)


def redact(text: str, secrets: Iterable[str]) -> str:
    """Return the text with `***` in place of each secret."""
    # The longest secret goes first, because it may contain a shorter one.
    for secret in sorted(filter(None, secrets), key=len, reverse=True):
        text = text.replace(secret, "***")
    return text

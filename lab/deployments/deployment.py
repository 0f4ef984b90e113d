"""Defines a shipper's *deployment*: the Kubernetes objects to install, and what they expect.

A user names an input (`ShipperInput`), such as a chart, manifests or a config file. `load.py` turns
it into a `Deployment`, and `install.py` installs that together with servers that stand in for the
user's brokers and HTTP destinations. A `Deployment` is not the Kubernetes kind of that name; it
usually holds a DaemonSet.

A *wrapper* is a file of Flux, Argo CD, helmfile or kustomize that names a chart and its values.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal

from lab.core.redaction import redact, redact_log
from lab.logs.filtering import RateLimit
from lab.logs.pod_specs import Object

InputKind = Literal["chart", "manifests", "config"]
SecurityProtocol = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
OutputKind = Literal["kafka", "opensearch", "otlp-grpc", "otlp-http", "loki", "splunk", "json"]
"""`opensearch` is the bulk API, also of Elasticsearch. `json` is any other POST of JSON or text."""

EVERY_LINE = "*"
"""This is the `Output.route` of an output that gets all lines."""
OTHER_PROGRAM = "other"
"""This is the `Deployment.program` of a shipper whose config the lab does not read."""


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
        route: a key that is equal for outputs that get the same lines, such as Fluent Bit's match
            `kube.*`. It is `EVERY_LINE` if the output gets all lines, and empty if that is unknown.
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
    """

    name: str
    kind: InputKind
    program: str  # A key of `lab.deployments.formats.table.FORMATS`, or `OTHER_PROGRAM`.
    objects: tuple[Object, ...] = field(repr=False)  # Ready to apply, in order.
    workload: ShipperWorkload
    images: tuple[str, ...]
    brokers: tuple[BrokerAddress, ...]  # These addresses must lead to the lab's Kafka.
    topics: tuple[str, ...]  # Regular expressions, because a config may compute its topics.
    digest: str  # A hash of the input's files, which changes when one of them is edited.

    # Where the shipper sends its lines
    certificate: BrokerCertificate | None = None  # The servers present it, if any uses TLS.
    outputs: tuple[Output, ...] = ()  # Outputs whose lines cannot be told apart are merged.
    topic_names: tuple[str, ...] = ()  # The topics that are known before the shipper runs.

    # How the shipper runs
    state_paths: tuple[str, ...] = ()  # Where offsets and buffers are kept on the nodes.
    metrics_port: int | None = None
    secrets: frozenset[str] = field(default=frozenset(), repr=False)
    components: tuple[str, ...] = ()  # Plugins that the image needs, such as `receivers.filelog`.
    stand_in_images: Mapping[str, str] = field(default_factory=dict)
    """This maps an image that is unavailable to the image that runs in its place."""

    # The longest delays that the config allows
    discovery_s: float = 0.0  # Until a new log file is noticed.
    flush_s: float = 0.0  # Until a line is sent.
    retry_pause_s: float = 0.0  # Between two retries; infinite if the pauses grow without limit.
    line_age_s_max: float | None = None  # Until a Kafka output drops a line; None if unknown.

    # What the config drops on purpose
    filters: tuple[str, ...] = ()  # A sentence for each setting that drops or samples lines.
    samples: bool = False  # Whether one of them may drop lines by chance or by a count.
    rate_limit: RateLimit | None = None  # The lowest limit among them.

    # What the user is told
    program_title: str = ""  # The name of an `OTHER_PROGRAM`, such as "Alloy".
    config_files: tuple[str, ...] = ()
    tested: tuple[str, ...] = ()  # The config's input paths that read the logs of the lab's pods.
    untested: tuple[str, ...] = ()  # The parts of the config about which a test says nothing.
    substitutions: tuple[str, ...] = ()  # What the lab supplies or changes.
    left_out: tuple[str, ...] = ()  # The objects that are not installed.
    warnings: tuple[str, ...] = ()  # What may not work in the lab, with advice.
    needed_options: tuple[str, ...] = ()  # Without these options, the config reads no test line.
    cannot_start: bool = False  # The official image rejects the config. The first warning says why.

    def redact(self, text: str) -> str:
        return redact(text, self.secrets)

    def redact_log(self, text: str) -> str:
        return redact_log(text, self.secrets)

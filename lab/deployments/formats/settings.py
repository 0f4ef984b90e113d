"""Defines what the lab learns from a log shipper's config.

The parsers of all programs fill the same `Settings`, so the code that plans a test does not depend
on the config's format. All paths are absolute paths in the shipper's container.
"""

import math
import re
from dataclasses import dataclass, field
from typing import Any, Literal

from lab.deployments.deployment import BrokerAddress, Output
from lab.deployments.formats.pod_rules import ALWAYS, PodCondition, PodRule, opaque_condition
from lab.deployments.formats.text import Text, where
from lab.logs.filtering import RateLimit

TlsRole = Literal["ca", "certificate", "key"]
_POD_METADATA_WORD = re.compile(r"(?i)namespace|label|annotation")


@dataclass(frozen=True, slots=True)
class TlsFile:
    """Holds a certificate or key that an output needs, as an absolute path or as PEM text."""

    role: TlsRole
    value: str = field(repr=False)

    @property
    def inline(self) -> bool:
        """Return whether the config has the PEM text itself, and not a path."""
        return "-----BEGIN" in self.value


@dataclass(frozen=True, slots=True)
class InputFilters:
    """Says which matches of its glob patterns an input skips. The defaults skip nothing."""

    # Kubernetes selectors, such as "app=shop"
    pod_labels: str = ""
    namespace_labels: str = ""
    pod_fields: str = ""

    condition: PodCondition = ALWAYS  # The input starts only for the pods for which this holds.

    # Regular expressions for a file's path
    included_files: tuple[Text, ...] = ()
    excluded_files: tuple[Text, ...] = ()

    follows_links: bool = True  # The input also reads files that are symbolic links.


@dataclass(frozen=True, slots=True)
class LogPath:
    """Holds a glob pattern of files that an input reads, and what the same input skips."""

    pattern: Text
    excluded: tuple[Text, ...] = ()
    filters: InputFilters = InputFilters()


@dataclass(frozen=True, slots=True)
class OtherOutput:
    """Describes an output that the lab cannot serve."""

    title: Text  # An example is "forward to logs.example".
    reason: str  # An example is "the lab has no server for its protocol".
    advice: str


@dataclass(slots=True)
class Settings:
    """Collects what a config says about the shipper's inputs, filters and outputs."""

    # Inputs, and the state that they keep
    log_paths: list[LogPath] = field(default_factory=list)
    other_inputs: list[Text] = field(default_factory=list)  # Such as "systemd" or "forward"
    needed_annotation: Text | None = None  # A pod's log is read only if it has this set to true.
    state_folders: list[str] = field(default_factory=list)  # These hold offsets and buffers.
    state_files: list[str] = field(default_factory=list)

    # Filters
    filter_notes: list[str] = field(default_factory=list)  # One sentence for each filter
    pod_rules: list[PodRule] = field(default_factory=list)  # The filters that select by pod
    has_sampler: bool = False  # A filter may drop lines by chance or by a count.
    rate_limits: list[RateLimit] = field(default_factory=list)

    # Outputs to Kafka
    kafka_outputs: list[Output] = field(default_factory=list)
    brokers: list[BrokerAddress] = field(default_factory=list)
    topics: list[str] = field(default_factory=list)  # `*` is a part that is computed at run time.

    # Outputs over HTTP or gRPC, and those that the lab cannot serve
    http_outputs: list[Output] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set, repr=False)  # The HTTP logins contain these.
    other_outputs: list[OtherOutput] = field(default_factory=list)

    # Routing
    outputs_share_lines: bool = False  # Each line goes to one output, by round robin or failover.
    lines_by_route: dict[str, list[str]] = field(default_factory=dict)
    """Outputs that get the same lines have the same *route*. This maps a route to glob patterns
    for the tags or files that its lines come from, as in {"app": ["/logs/app*"], "all": ["*"]}.
    Two routes share lines if their patterns overlap. A route that is not listed gets any line."""

    # TLS
    tls_files: list[TlsFile] = field(default_factory=list)  # The served outputs need these.
    other_tls_paths: list[str] = field(default_factory=list)  # These are anywhere in the config.
    public_ca: bool = False  # An output checks its server against the image's trust store.
    server_names: list[str] = field(default_factory=list)  # The certificate also needs these names.

    # Timing
    discovery_s: float = 0.0  # The shipper notices a new file within this time.
    flush_s: float = 0.0  # It holds a line back for at most this time.
    retry_pause_s: float = 0.0  # This is the longest pause between retries.
    line_age_s_max: float = math.inf  # A Kafka output drops a line of this age.

    # Sentences for the user
    warnings: list[str] = field(default_factory=list)  # What may not work in the lab
    untested: list[str] = field(default_factory=list)  # Risks that no scenario can show
    start_failures: list[str] = field(default_factory=list)  # Why the image will fail to start

    # Details of the program
    metrics_port: int | None = None
    components: set[str] = field(default_factory=set)
    """The config needs these plugins, written as SECTION.TYPE. A smaller build may lack them."""
    bulk_settings_off: list[Text] = field(default_factory=list)
    """Fluent Bit has options such as Replace_Dots off, so Elasticsearch may reject lines."""
    indexes_pod_labels: bool = False  # Vector sends the pods' labels to Elasticsearch unchanged.

    @property
    def log_patterns(self) -> list[Text]:
        return [path.pattern for path in self.log_paths]

    def note_flush_delay(self, seconds: float) -> None:
        self.flush_s = max(self.flush_s, seconds)

    def note_retry_pause(self, seconds: float) -> None:
        self.retry_pause_s = max(self.retry_pause_s, seconds)

    def add_tls_client(self, files: list[TlsFile]) -> None:
        """Record the files of an output with TLS. Without a CA, it uses the image's trust store."""
        self.tls_files += files
        if not any(file.role == "ca" for file in files):
            self.public_ca = True

    def add_rate_limit(self, lines: float, window_s: float) -> None:
        if lines > 0 and window_s > 0:
            self.rate_limits.append(RateLimit(lines / window_s, window_s))

    def add_filter(
        self,
        title: str,
        *,
        place: Any,
        rule: Any = "",
        samples: bool = False,
        keeps: PodCondition | None = None,
    ) -> None:
        """Record a setting that drops lines on purpose.

        Args:
            title: the filter's name in messages, such as "filter grep".
            place: a value that knows the filter's file and line.
            rule: the filter's options or code, which are searched for a pod's metadata.
            samples: whether the filter may be a sampler.
            keeps: decides whether the filter keeps a pod's lines, if the parser can tell.
        """
        self.filter_notes.append(f"The {title} ({where(place)}) can drop lines on purpose.")
        self.has_sampler |= samples

        # A rule that the lab cannot interpret may still drop the lab's pods, so it is kept too.
        keeps = keeps or opaque_condition(str(rule))
        if keeps.fields or _POD_METADATA_WORD.search(str(rule)):
            self.pod_rules.append(PodRule(Text(title, where(place)), keeps))

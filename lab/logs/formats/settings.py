"""Defines what the lab learns from a shipper's config.

Every parser fills the same `Settings`, so the code that plans a test needs no knowledge of the
config's format. A *route* is a key that is equal for the outputs that get the same lines.
"""

import math
from dataclasses import dataclass, field
from typing import Literal

from lab.logs.deployment import BrokerAddress, Output, RateLimit
from lab.logs.formats.pod_rules import PodRule
from lab.logs.formats.text import Text

TlsRole = Literal["ca", "certificate", "key"]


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
    """Holds the settings by which an input skips files that its glob patterns match.

    The defaults skip nothing.

    Args:
        pod_labels, namespace_labels, pod_fields: Kubernetes selectors.
        included_files, excluded_files: regular expressions for a file's path.
        follows_links: whether the input reads files that are symbolic links.
    """

    pod_labels: str = ""
    namespace_labels: str = ""
    pod_fields: str = ""
    included_files: tuple[Text, ...] = ()
    excluded_files: tuple[Text, ...] = ()
    follows_links: bool = True


@dataclass(frozen=True, slots=True)
class LogPath:
    """Holds a glob pattern of files that an input reads, and what the same input skips."""

    pattern: Text
    excluded: tuple[Text, ...] = ()
    filters: InputFilters = InputFilters()


@dataclass(frozen=True, slots=True)
class OtherOutput:
    """Describes an output that the lab cannot serve.

    Args:
        title: the output's type and host, such as "forward to logs.example".
        reason: a clause, such as "the lab has no server for its protocol".
        advice: what the user can try.
    """

    title: Text
    reason: str
    advice: str


@dataclass(slots=True)
class Settings:
    """Collects what a config says. Paths are absolute paths in the container.

    Args:
        brokers: the addresses of all Kafka outputs.
        topics: the topics for log lines; `*` stands for a part that is computed at run time.
        tls_files: the certificates and keys of the outputs that the lab serves.
        other_tls_paths: the paths of certificates and keys anywhere in the config.
        public_ca: whether an output checks its server against the image's trust store.
        server_names: further names that the servers' certificate must have.
        outputs: the Kafka outputs for log lines.
        http_outputs: the HTTP and gRPC outputs for log lines that the lab serves.
        secrets: the passwords, tokens and headers with which the HTTP outputs log in.
        outputs_share_lines: whether each line goes to only one of several outputs, in turn or
            after a failure.
        lines_by_route: patterns for the lines that the outputs with a route can get. Outputs whose
            patterns overlap can get the same lines, and a route that is not listed can get any.
        log_paths: the files that the shipper reads.
        needed_annotation: the annotation that a pod must have set to true for its log to be read.
        other_inputs: the kinds of the inputs that read no files.
        other_outputs: the outputs for log lines that the lab cannot serve.
        state_folders: the folders for offsets and buffers.
        state_files: the single files for offsets.
        flush_s: the longest time for which the shipper holds a line back.
        discovery_s: the longest time until the shipper notices a new file.
        filters: a sentence for each setting that drops lines on purpose.
        pod_rules: the filters that look at a pod's namespace, labels, annotations or container.
        samples: whether a filter may drop lines by chance or by a count.
        rate_limits: the limits of the filters that drop the lines above a rate.
        untested: a sentence for each risk in the config that no scenario can show.
        retry_pause_s: the longest pause between an output's retries.
        line_age_s_max: the time after which a Kafka output gives a line up.
        metrics_port: the port of the shipper's own metrics.
        components: the needed plugins as SECTION.TYPE, which the lab's smaller builds may lack.
        warnings: a sentence for each thing that may not work in the lab.
        start_failures: a sentence for each reason why the official image cannot start.
        bulk_settings_off: each Suppress_Type_Name or Replace_Dots that is off in Fluent Bit.
        indexes_pod_labels: whether Vector sends the pods' labels to Elasticsearch unchanged.
    """

    brokers: list[BrokerAddress] = field(default_factory=list)
    topics: list[str] = field(default_factory=list)
    tls_files: list[TlsFile] = field(default_factory=list)
    other_tls_paths: list[str] = field(default_factory=list)
    public_ca: bool = False
    server_names: list[str] = field(default_factory=list)
    outputs: list[Output] = field(default_factory=list)
    http_outputs: list[Output] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set, repr=False)
    outputs_share_lines: bool = False
    lines_by_route: dict[str, list[str]] = field(default_factory=dict)
    log_paths: list[LogPath] = field(default_factory=list)
    needed_annotation: Text | None = None
    other_inputs: list[Text] = field(default_factory=list)
    other_outputs: list[OtherOutput] = field(default_factory=list)
    state_folders: list[str] = field(default_factory=list)
    state_files: list[str] = field(default_factory=list)
    flush_s: float = 0.0
    discovery_s: float = 0.0
    filters: list[str] = field(default_factory=list)
    pod_rules: list[PodRule] = field(default_factory=list)
    samples: bool = False
    rate_limits: list[RateLimit] = field(default_factory=list)
    untested: list[str] = field(default_factory=list)
    retry_pause_s: float = 0.0
    line_age_s_max: float = math.inf
    metrics_port: int | None = None
    components: set[str] = field(default_factory=set)
    warnings: list[str] = field(default_factory=list)
    start_failures: list[str] = field(default_factory=list)
    bulk_settings_off: list[Text] = field(default_factory=list)
    indexes_pod_labels: bool = False

    @property
    def log_patterns(self) -> list[Text]:
        return [path.pattern for path in self.log_paths]

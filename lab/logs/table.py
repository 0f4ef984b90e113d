"""Lists the log shippers that an experiment can name.

A *stock* shipper comes with the lab. Each gives up to four entries of `SHIPPERS`, such as
fluent-bit, fluent-bit-daemonset, fluent-bit-lossless and fluent-bit-lossless-daemonset. To add one,
put its configs into a folder below manifests/shippers, and add a line to `STOCK_SHIPPERS`.

`SHIPPERS` also has the lab's own small logger (the default), a Fluentd that runs as a service of
the node, and the blank entry `own`, which an experiment completes with the user's image or config.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

TOPIC = "logs"
"""The first shipper of a run writes to this topic. Each further shipper gets its own."""
DEFAULT_SHIPPER = "kafka-python"
OWN_SHIPPER = "own"
"""A shipper with the user's image or config has this name."""


@dataclass(frozen=True, slots=True)
class Shipper:
    """Describes one shipper with one config.

    Args:
        image: the container image. The lab pulls or builds those named `cascade-lab/...` on demand.
        command: the command, or empty for the image's entrypoint. Kubernetes expands `$(VARIABLE)`.
        config: the path of the config file, if any; absolute or relative to the project.
        per_node: whether the shipper runs once on each node and reads the pods' stdout, instead of
            as a sidecar that reads a file.
        service: the systemd unit, if the shipper runs on the node itself and not in a pod.
        deployed: whether the shipper is installed from its own objects (`lab.deployments.install`),
            which then also name its image and topics.
    """

    name: str
    image: str = ""
    command: tuple[str, ...] = ()
    config: str = ""
    per_node: bool = False
    service: str = ""
    topic: str = TOPIC
    deployed: bool = False


_FILEBEAT_OPTIONS = (
    "-e",
    "--strict.perms=false",
    "--path.data=$(STATE_DIR)",
    "--path.logs=$(STATE_DIR)",
)
"""With these options Filebeat runs as any user: it logs to stderr, accepts a config file of any
owner, and writes only to its state folder."""
_EXTRA_OPTIONS_BY_NAME = {
    "otel-collector-lossless": ("--feature-gates=stanza.synchronousLogEmitter",)
}
"""Without this gate, the Collector saves its offset before the last lines are in its queue, and a
kill loses them."""

DEPLOYED_SHIPPER = Shipper(OWN_SHIPPER, per_node=True, topic="lab-compared", deployed=True)
"""This stands for a user's shipper that brings its own objects (`workload.deployment`), so no
experiment selects it by name. Its config names its topics. The shippers that run beside it take
`topic` as the prefix of theirs.
"""

STOCK_SHIPPERS = (
    Shipper(OWN_SHIPPER),
    Shipper(
        name="rsyslog", image="cascade-lab/rsyslog:1", command=("/bin/sh", "/etc/shipper/ship.sh")
    ),
    Shipper(
        name="filebeat",
        image="cascade-lab/filebeat:9.5.0",
        command=("/usr/share/filebeat/filebeat", "-c", "$(CONFIG_FILE)", *_FILEBEAT_OPTIONS),
        config="default.yaml",
    ),
    Shipper(
        name="fluent-bit",
        image="fluent/fluent-bit:5.1.1",
        command=("/fluent-bit/bin/fluent-bit", "--config=$(CONFIG_FILE)"),
        config="default.yaml",
    ),
    Shipper(
        name="otel-collector",
        image="cascade-lab/otel-collector:0.165.0",
        command=("/otelcol-contrib", "--config=$(CONFIG_FILE)"),
        config="default.yaml",
    ),
    Shipper(
        name="syslog-ng",
        image="cascade-lab/syslog-ng:3.38.1",
        command=(
            "/usr/sbin/syslog-ng",
            "--foreground",
            "--stderr",
            "--no-caps",
            "--cfgfile=$(CONFIG_FILE)",
            "--persist-file=$(STATE_DIR)/persist",
            "--pidfile=$(STATE_DIR)/pid",
            "--control=$(STATE_DIR)/control",
        ),
        config="default.conf",
    ),
)
"""These are templates for `_entries_of`, so `config` is only a file name in the shipper's folder.
rsyslog's config is in its image, and the others have a lossless config beside the default one.
"""

LINE_AGE_S_BY_CONFIG = {
    "manifests/shippers/fluent-bit/default.yaml": 300.0,
    "manifests/shippers/otel-collector/default.yaml": 300.0,
    "manifests/shippers/syslog-ng/default.conf": 300.0,
    "manifests/shippers/syslog-ng/lossless.conf": 300.0,
}
"""These stock configs drop a line that they cannot deliver within this time. The others retry for
ever. A test compares the figures with the configs."""


def _entries_of(stock: Shipper) -> Iterator[Shipper]:
    """Yield a sidecar and a DaemonSet for each config of a stock shipper."""
    config_by_name = {stock.name: ""}
    if stock.config:
        folder = f"manifests/shippers/{stock.name}/"
        config_by_name = {
            stock.name: folder + stock.config,
            f"{stock.name}-lossless": folder + stock.config.replace("default", "lossless"),
        }

    for name, config in config_by_name.items():
        command = stock.command + _EXTRA_OPTIONS_BY_NAME.get(name, ())
        sidecar = replace(stock, name=name, config=config, command=command)
        yield sidecar
        yield replace(sidecar, name=f"{name}-daemonset", per_node=True)


_ALL_SHIPPERS = (
    Shipper(
        DEFAULT_SHIPPER, image="cascade-lab/workload:1", command=("python3", "-S", "logger.py")
    ),
    Shipper("docker-fluentd", per_node=True, service="fluentd-collector.service"),
    *(entry for stock in STOCK_SHIPPERS for entry in _entries_of(stock)),
)
SHIPPERS: Mapping[str, Shipper] = {shipper.name: shipper for shipper in _ALL_SHIPPERS}

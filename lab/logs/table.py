"""Lists the log shippers. To add one, put its configs into a folder below manifests/shippers and add a line to `STOCK_SHIPPERS`."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

TOPIC = "logs"
"""The first shipper of a run writes to this topic. Shippers that run next to it each get their own."""
DEFAULT_SHIPPER = "kafka-python"
OWN_SHIPPER = "own"
"""A shipper with the user's image or config has this name."""


@dataclass(frozen=True, slots=True)
class Shipper:
    """Describes one shipper with one config.

    Args:
        name: names it in experiments and reports.
        image: gives its container image. The lab pulls or builds those named `cascade-lab/...` when a run needs them.
        command: starts it, or is empty for the image's entrypoint. Kubernetes expands `$(VARIABLE)`.
        config: gives the path of its config file, absolute or relative to the project, if it needs one.
        per_node: says that it runs once on each node and reads the pods' stdout, instead of as a sidecar that reads a file.
        service: names its systemd unit, if it runs on the node itself and not in a pod.
        topic: names the topic that it writes to.
        deployed: says that it is installed from its own objects (`lab.logs.install`), which also name its image and topics.
    """

    name: str
    image: str = ""
    command: tuple[str, ...] = ()
    config: str = ""
    per_node: bool = False
    service: str = ""
    topic: str = TOPIC
    deployed: bool = False


_SYSLOG_NG_STATE_OPTIONS = ("--persist-file=$(STATE_DIR)/persist", "--pidfile=$(STATE_DIR)/pid", "--control=$(STATE_DIR)/control")
_FILEBEAT_OPTIONS = ("-e", "--strict.perms=false", "--path.data=$(STATE_DIR)", "--path.logs=$(STATE_DIR)")
"""Filebeat logs to stderr, accepts a config file of any owner, and writes only to its state folder, so it runs as any user."""
_OPTIONS_OF_VARIANTS = {"otel-collector-lossless": ("--feature-gates=stanza.synchronousLogEmitter",)}
"""Without this gate, the Collector saves its offset before the last lines are in its queue, and a kill loses them."""

DEPLOYED_SHIPPER = Shipper(OWN_SHIPPER, per_node=True, topic="lab-compared", deployed=True)
"""This stands for `workload.deployment`. Its topic is only the prefix of the compared shippers' topics, which it must not write to."""

STOCK_SHIPPERS = (
    Shipper(OWN_SHIPPER),
    Shipper("rsyslog", "cascade-lab/rsyslog:1", ("/bin/sh", "/etc/shipper/ship.sh")),
    Shipper(
        "filebeat",
        "cascade-lab/filebeat:9.5.0",
        ("/usr/share/filebeat/filebeat", "-c", "$(CONFIG_FILE)", *_FILEBEAT_OPTIONS),
        "default.yaml",
    ),
    Shipper("fluent-bit", "fluent/fluent-bit:5.1.1", ("/fluent-bit/bin/fluent-bit", "--config=$(CONFIG_FILE)"), "default.yaml"),
    Shipper("otel-collector", "cascade-lab/otel-collector:0.165.0", ("/otelcol-contrib", "--config=$(CONFIG_FILE)"), "default.yaml"),
    Shipper(
        "syslog-ng",
        "cascade-lab/syslog-ng:3.38.1",
        ("/usr/sbin/syslog-ng", "--foreground", "--stderr", "--no-caps", "--cfgfile=$(CONFIG_FILE)", *_SYSLOG_NG_STATE_OPTIONS),
        "default.conf",
    ),
)
"""Each of these can run as a sidecar or as a DaemonSet. Next to each `default` config there is a `lossless` one."""


def _config_and_daemonset_variants(stock: Shipper) -> Iterator[Shipper]:
    configs = {"": ""}
    if stock.config:
        folder = f"manifests/shippers/{stock.name}/"
        configs = {"": folder + stock.config, "-lossless": folder + stock.config.replace("default", "lossless")}
    for suffix, config in configs.items():
        name = stock.name + suffix
        sidecar = replace(stock, name=name, config=config, command=(*stock.command, *_OPTIONS_OF_VARIANTS.get(name, ())))
        yield sidecar
        yield replace(sidecar, name=f"{name}-daemonset", per_node=True)


SHIPPERS: Mapping[str, Shipper] = {
    shipper.name: shipper
    for shipper in (
        Shipper(DEFAULT_SHIPPER, "cascade-lab/workload:1", ("python3", "-S", "logger.py")),
        Shipper("docker-fluentd", per_node=True, service="fluentd-collector.service"),
        *(variant for stock in STOCK_SHIPPERS for variant in _config_and_daemonset_variants(stock)),
    )
}

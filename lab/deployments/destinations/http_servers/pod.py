"""Defines the pod that receives the shippers' HTTP and gRPC requests, with its programs' configs.

The pod runs HAProxy and the *receiver*, the lab's own server, which keeps the lines for counting.
If an output needs them, it also runs OpenSearch and the OpenTelemetry Collector. All paths come
from the plan's `Layout`, so the tests can run the same commands without a cluster.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from importlib import resources

from lab.adapters.kube import NAME_LABEL, NAMESPACE, Object
from lab.deployments.destinations import receiver
from lab.deployments.destinations.http_servers import proxy
from lab.deployments.destinations.http_servers.plan import POD_NAME, Layout, ServerPlan
from lab.deployments.destinations.receiver import server
from lab.deployments.destinations.receiver.settings import (
    LOOPBACK,
    NODE_HEADER,
    OUTPUT_HEADER,
    ReceiverSettings,
)
from lab.deployments.destinations.servers import COLLECTOR_VERSION, OPENSEARCH_VERSION
from lab.faults.pause_proxy import PROXY

IMAGES = {
    "haproxy": "cascade-lab/haproxy:2.6",
    "receiver": "cascade-lab/receiver:1",
    "opensearch": f"cascade-lab/opensearch:{OPENSEARCH_VERSION}",
    "otel-collector": f"cascade-lab/otel-collector:{COLLECTOR_VERSION}",
}
_CODE_FOLDER = "/opt/receiver"
_RECEIVER_FILE = "receiver.json"
_COLLECTOR_FILE = "collector.yaml"
_USER_ID = 1000
"""The official image of OpenSearch lets only this user read its files."""

# - OpenSearch gets a new home without plugins, so that the official image and the lab's own build
#   run the same server.
# - Java runs under the name `opensearch`, because the fault pause-broker
#   freezes every `java` on the node.
# - JNA is off, because it does not load with Alpine's C library.
# - The -X options keep the JVM small: a fixed heap, the serial collector and the simple compiler.
_OPENSEARCH_SCRIPT = """\
home={scratch}/opensearch
mkdir -p $home/config $home/modules $home/plugins $home/logs $home/tmp
cp -r {opensearch}/modules/transport-netty4 $home/modules/
cp {config}/opensearch.yml {config}/log4j2.properties $home/config/
ln -s "$(command -v java)" $home/opensearch
exec $home/opensearch -Xms256m -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 \
  -XX:-UsePerfData -XX:+ExitOnOutOfMemoryError \
  -Djava.security.manager=allow -Djna.nounpack=true -Djava.io.tmpdir=$home/tmp \
  -Dfile.encoding=UTF-8 -Dlog4j2.disable.jmx=true \
  -Djava.locale.providers=SPI,COMPAT -Dio.netty.noUnsafe=true -Dio.netty.noKeySetOptimization=true \
  -Dopensearch.path.home=$home -Dopensearch.path.conf=$home/config \
  -Dopensearch.distribution.type=zip \
  -cp '{opensearch}/lib/*' org.opensearch.bootstrap.OpenSearch
"""
_OPENSEARCH_LOGGING = """\
appender.console.type = Console
appender.console.name = console
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %p %c{1} %m%n
rootLogger.level = warn
rootLogger.appenderRef.console.ref = console
"""


def pod_of(plan: ServerPlan) -> Object:
    """Return the pod. It mounts the Secret and the ConfigMap that have its own name."""
    spec = {
        "nodeSelector": {"lab.role": "core"},
        "restartPolicy": "Never",  # A restart would lose lines.
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsUser": _USER_ID, "runAsGroup": _USER_ID},
        "containers": [_container(program, plan.layout) for program in plan.programs],
        "volumes": [
            {"name": "config", "secret": {"secretName": POD_NAME}},
            {"name": "code", "configMap": {"name": POD_NAME}},
            {"name": "scratch", "emptyDir": {}},
            {
                "name": "faults",
                "hostPath": {"path": plan.layout.faults, "type": "DirectoryOrCreate"},
            },
        ],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": _metadata(), "spec": spec}


def _container(program: str, layout: Layout) -> Object:
    # The code is mounted at its package's path, so that its imports work as they do in the lab.
    package_path = receiver.__name__.replace(".", "/")
    mounts = {
        "config": layout.config,
        "code": f"{_CODE_FOLDER}/{package_path}",
        "scratch": layout.scratch,
        "faults": layout.faults,
    }
    memory = "384Mi" if program == "opensearch" else "32Mi"
    working_folder = _CODE_FOLDER if program == "receiver" else layout.scratch
    return {
        "name": program,
        "image": IMAGES[program],
        "imagePullPolicy": "Never",
        "command": commands(layout)[program],
        "workingDir": working_folder,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "resources": {"requests": {"cpu": "100m", "memory": memory}},
        "volumeMounts": [{"name": name, "mountPath": path} for name, path in mounts.items()],
    }


def _metadata() -> Object:
    labels = {NAME_LABEL: POD_NAME, "app.kubernetes.io/part-of": "cascade-lab"}
    return {"name": POD_NAME, "namespace": NAMESPACE, "labels": labels}


def commands(layout: Layout) -> dict[str, list[str]]:
    """Return the command of each program, by its name in `IMAGES`."""
    # HAProxy runs under the name by which the fault pause-proxy finds it.
    symlink = f"{layout.scratch}/{PROXY}"
    proxy_config = f"{layout.config}/{proxy.CONFIG_FILE}"
    proxy_script = f'ln -s "$(command -v haproxy)" {symlink}; exec {symlink} -db -f {proxy_config}'
    return {
        "haproxy": ["sh", "-ec", proxy_script],
        "receiver": ["python3", "-m", server.__name__, f"{layout.config}/{_RECEIVER_FILE}"],
        "opensearch": ["sh", "-ec", _OPENSEARCH_SCRIPT.format(**asdict(layout))],
        "otel-collector": ["/otelcol-contrib", "--config", f"{layout.config}/{_COLLECTOR_FILE}"],
    }


def code_config_map() -> Object:
    """Return the ConfigMap with the receiver's code, which thus always matches the lab's code."""
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": _metadata(), "data": code_files()}


def code_files() -> dict[str, str]:
    """Return the receiver's source by file name."""
    files = [file for file in resources.files(receiver).iterdir() if file.name.endswith(".py")]
    return {file.name: file.read_text(encoding="utf-8") for file in files}


def config_files(plan: ServerPlan, sources: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Return the files of all programs by name. Some files hold private keys.

    `sources` has the addresses and ranges from which each node's requests come.
    """
    layout = plan.layout
    nodes = list(sources)
    files = proxy.proxy_files(plan, sources)

    if "opensearch" in plan.programs:
        files["opensearch.yml"] = json.dumps(_opensearch_config(layout))
        files["log4j2.properties"] = _OPENSEARCH_LOGGING
    if plan.otlp_outputs:
        files[_COLLECTOR_FILE] = json.dumps(_collector_config(plan, nodes))
    files[_RECEIVER_FILE] = json.dumps(asdict(_receiver_settings(plan, nodes)))
    return files


def _receiver_settings(plan: ServerPlan, nodes: list[str]) -> ReceiverSettings:
    layout = plan.layout
    probed_ports = {"HAProxy": layout.ports["health"]}
    if "opensearch" in plan.programs:
        probed_ports["OpenSearch"] = layout.ports["opensearch"]
    if plan.otlp_outputs:  # One process serves all of the Collector's ports, so one probe will do.
        probed_ports["the Collector"] = max(plan.collector_ports(nodes).values())

    return ReceiverSettings(
        output_kinds=[output.kind for _, output in plan.outputs],
        nodes=nodes,
        address=layout.address,
        ports=layout.ports,
        probed_ports=probed_ports,
        faults_folder=layout.faults,
        faults_map=f"{layout.config}/{proxy.FAULTS_MAP}",
    )


def _opensearch_config(layout: Layout) -> Object:
    return {
        "node.name": "lab",
        "discovery.type": "single-node",
        "network.host": LOOPBACK,
        "http.port": layout.ports["opensearch"],
        "transport.port": layout.ports["transport"],
        # Neither this machine's disk nor garbage in the small heap may make it reject lines.
        "cluster.routing.allocation.disk.threshold_enabled": False,
        "indices.breaker.total.use_real_memory": False,
    }


def _collector_config(plan: ServerPlan, nodes: Sequence[str]) -> Object:
    """Return a config with the default limits, and with pipelines for each output and node."""
    otlp_receivers: Object = {}
    exporters: Object = {"nop": {}}
    pipelines: Object = {}
    for (output_number, node), port in plan.collector_ports(nodes).items():
        source = f"otlp/{port}"
        protocol = plan.otlp_outputs[output_number]
        otlp_receivers[source] = {"protocols": {protocol: {"endpoint": f"{LOOPBACK}:{port}"}}}

        sink = f"otlp_http/{port}"
        exporters[sink] = {
            "endpoint": f"http://{LOOPBACK}:{plan.layout.ports['receiver']}",
            "headers": {OUTPUT_HEADER: str(output_number), NODE_HEADER: node},
            "compression": "none",
            "timeout": "5m",
            # Without a queue, the Collector acknowledges only what the lab's receiver has.
            "sending_queue": {"enabled": False},
            "retry_on_failure": {"enabled": False},
        }

        # A shipper may send metrics and traces too. They are accepted and discarded.
        for signal, exporter in {"logs": sink, "metrics": "nop", "traces": "nop"}.items():
            pipelines[f"{signal}/{port}"] = {"receivers": [source], "exporters": [exporter]}

    telemetry = {"metrics": {"level": "none"}, "logs": {"level": "error"}}
    service = {"telemetry": telemetry, "pipelines": pipelines}
    return {"receivers": otlp_receivers, "exporters": exporters, "service": service}

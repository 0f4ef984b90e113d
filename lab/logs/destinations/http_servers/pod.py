"""Defines the servers' pod, with the commands and the config of its programs."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict
from importlib import resources

from lab.adapters.kube import NAME_LABEL, NAMESPACE, Object
from lab.faults.pause_proxy import PROXY
from lab.logs.destinations import receiver
from lab.logs.destinations.http_servers import proxy
from lab.logs.destinations.http_servers.plan import POD_NAME, Layout, ServerPlan
from lab.logs.destinations.receiver import server
from lab.logs.destinations.receiver.server import LOOPBACK, NODE_HEADER, OUTPUT_HEADER, Settings
from lab.logs.destinations.servers import COLLECTOR_VERSION, OPENSEARCH_VERSION

IMAGES = {
    "haproxy": "cascade-lab/haproxy:2.6",
    "receiver": "cascade-lab/receiver:1",
    "opensearch": f"cascade-lab/opensearch:{OPENSEARCH_VERSION}",
    "otel-collector": f"cascade-lab/otel-collector:{COLLECTOR_VERSION}",
}
_CODE_FOLDER = "/opt/receiver"
_USER = 1000
"""The makers' image of OpenSearch lets only this user read its files."""

# OpenSearch gets a home without the plugins of the makers' image, so that both images run the same server. Java runs under another name,
# because the fault pause-broker freezes every `java` on the node. JNA is off, because it does not load with Alpine's C library.
_OPENSEARCH_SCRIPT = """\
home={scratch}/opensearch
mkdir -p $home/config $home/modules $home/plugins $home/logs $home/tmp
cp -r {opensearch}/modules/transport-netty4 $home/modules/
cp {config}/opensearch.yml {config}/log4j2.properties $home/config/
ln -s "$(command -v java)" $home/opensearch
exec $home/opensearch -Xms256m -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData -XX:+ExitOnOutOfMemoryError \
  -Djava.security.manager=allow -Djna.nounpack=true -Djava.io.tmpdir=$home/tmp -Dfile.encoding=UTF-8 -Dlog4j2.disable.jmx=true \
  -Djava.locale.providers=SPI,COMPAT -Dio.netty.noUnsafe=true -Dio.netty.noKeySetOptimization=true \
  -Dopensearch.path.home=$home -Dopensearch.path.conf=$home/config -Dopensearch.distribution.type=zip \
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


def commands(layout: Layout) -> dict[str, list[str]]:
    """Return the command of each program."""
    renamed = f"{layout.scratch}/{PROXY}"
    return {
        "haproxy": ["sh", "-ec", f'ln -s "$(command -v haproxy)" {renamed}; exec {renamed} -db -f {layout.config}/{proxy.CONFIG_FILE}'],
        "receiver": ["python3", "-m", server.__name__, f"{layout.config}/receiver.json"],
        "opensearch": ["sh", "-ec", _OPENSEARCH_SCRIPT.format(**asdict(layout))],
        "otel-collector": ["/otelcol-contrib", "--config", f"{layout.config}/collector.yaml"],
    }


def config_files(plan: ServerPlan, sources: Mapping[str, Sequence[str]]) -> dict[str, str]:
    """Return the files of all programs by name; some have keys. `sources` has the addresses and ranges of each node."""
    layout, ports = plan.layout, plan.layout.ports
    servers = {"HAProxy": ports["health"]}
    files = proxy.proxy_files(plan, sources)
    if "opensearch" in plan.programs:
        servers["OpenSearch"] = ports["opensearch"]
        files |= {"opensearch.yml": json.dumps(_opensearch_config(layout)), "log4j2.properties": _OPENSEARCH_LOGGING}
    if plan.otlp_outputs:
        servers["the Collector"] = max(plan.collector_ports(sources).values())
        files["collector.yaml"] = json.dumps(_collector_config(plan, list(sources)))
    kinds: list[str] = [output.kind for _, output in plan.outputs]
    settings = Settings(kinds, list(sources), layout.address, ports, servers, layout.faults, f"{layout.config}/{proxy.FAULTS_MAP}")
    return files | {"receiver.json": json.dumps(asdict(settings))}


def code_files() -> dict[str, str]:
    """Return the receiver's source by file name. It comes with the pod, so that it always has the lab's version."""
    return {file.name: file.read_text(encoding="utf-8") for file in resources.files(receiver).iterdir() if file.name.endswith(".py")}


def pod_of(plan: ServerPlan) -> Object:
    """Return the pod. It mounts the Secret and the ConfigMap with its own name. A restart would lose lines, so there is none."""
    layout = plan.layout
    code = f"{_CODE_FOLDER}/{receiver.__name__.replace('.', '/')}"
    mounts = {"config": layout.config, "code": code, "scratch": layout.scratch, "faults": layout.faults}
    containers = [
        {
            "name": program,
            "image": IMAGES[program],
            "imagePullPolicy": "Never",
            "command": commands(layout)[program],
            "workingDir": _CODE_FOLDER if program == "receiver" else layout.scratch,
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "resources": {"requests": {"cpu": "100m", "memory": "384Mi" if program == "opensearch" else "32Mi"}},
            "volumeMounts": [{"name": name, "mountPath": path} for name, path in mounts.items()],
        }
        for program in plan.programs
    ]
    spec = {
        "nodeSelector": {"lab.role": "core"},
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 1,
        "securityContext": {"runAsUser": _USER, "runAsGroup": _USER},
        "containers": containers,
        "volumes": [
            {"name": "config", "secret": {"secretName": POD_NAME}},
            {"name": "code", "configMap": {"name": POD_NAME}},
            {"name": "scratch", "emptyDir": {}},
            {"name": "faults", "hostPath": {"path": layout.faults, "type": "DirectoryOrCreate"}},
        ],
    }
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata(), "spec": spec}


def metadata() -> Object:
    """Return the metadata of the pod and of its ConfigMap."""
    return {"name": POD_NAME, "namespace": NAMESPACE, "labels": {NAME_LABEL: POD_NAME, "app.kubernetes.io/part-of": "cascade-lab"}}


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
    """Return a pipeline for each output and node, with the default limits. Without a queue, it acknowledges only what the receiver has."""
    receivers: Object = {}
    exporters: Object = {"nop": {}}
    pipelines: Object = {}
    for (number, node), port in plan.collector_ports(nodes).items():
        source, sink = f"otlp/{port}", f"otlp_http/{port}"
        receivers[source] = {"protocols": {plan.otlp_outputs[number]: {"endpoint": f"{LOOPBACK}:{port}"}}}
        exporters[sink] = {
            "endpoint": f"http://{LOOPBACK}:{plan.layout.ports['receiver']}",
            "headers": {OUTPUT_HEADER: str(number), NODE_HEADER: node},
            "compression": "none",
            "timeout": "5m",
            "sending_queue": {"enabled": False},
            "retry_on_failure": {"enabled": False},
        }
        for signal, exporter in {"logs": sink, "metrics": "nop", "traces": "nop"}.items():
            pipelines[f"{signal}/{port}"] = {"receivers": [source], "exporters": [exporter]}
    telemetry = {"metrics": {"level": "none"}, "logs": {"level": "error"}}
    return {"receivers": receivers, "exporters": exporters, "service": {"telemetry": telemetry, "pipelines": pipelines}}

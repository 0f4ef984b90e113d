"""Has small charts with the structure of the shippers' official ones, and patches them with the real helm."""

from pathlib import Path

from lab.adapters.kubeconfig import kubectl
from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.inputs.sources.detect import read_input
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import render_with
from lab.shippers.fixes.charts.values import edit_chart
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.edits import AddVolume
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches.check import differences
from tests.support.shipper_inputs import HELM

STATE = AddVolume(
    "state", "/var/lib/agent", {"hostPath": {"path": "/var/lib/agent", "type": "DirectoryOrCreate"}}
)
_DAEMON_SET = """\
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata:
      labels: {app: agent}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/config.yaml") . | sha256sum }}
    spec:
      containers:
        - name: main
          image: IMAGE
          args:
            - --config=/conf/FILE
            {{- range (.Values.command).extraArgs }}
            - {{ . }}
            {{- end }}
          volumeMounts:
            - {name: config, mountPath: /conf}
            - {name: logs, mountPath: /var/log, readOnly: true}
            {{- if (.Values.storage).enabled }}
            - {name: data, mountPath: /agent/data}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.securityContext }}
          securityContext:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- with .Values.extraEnvs }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      volumes:
        - {name: config, configMap: {name: agent}}
        - {name: logs, hostPath: {path: /var/log}}
        {{- if (.Values.storage).enabled }}
        - {name: data, hostPath: {path: /var/agent}}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
"""


def chart(values, body, file="main.conf", image="fluent/fluent-bit:5.1.1", daemon_set=_DAEMON_SET):
    return {
        "chart/Chart.yaml": "apiVersion: v2\nname: agent\nversion: 1.0.0\n",
        "chart/values.yaml": values,
        "chart/templates/config.yaml": f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: agent}}\ndata:\n  {file}: |\n{body}",
        "chart/templates/daemonset.yaml": daemon_set.replace("IMAGE", image).replace("FILE", file),
    }


FRAGMENTS = chart(
    """\
flush: 5
podSecurityContext: {}
securityContext: {}
extraVolumes: []
extraVolumeMounts: []
config:
  service: |
    [SERVICE]
        Flush {{ .Values.flush }}
        HTTP_Server On
        Log_Level {{ .Values.logLevel | default "info" }}
  inputs: |
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        Mem_Buf_Limit 5MB
  filters: |
    [FILTER]
        Name kubernetes
        Match *
  outputs: |
    [OUTPUT]
        Name stdout
        Match *
""",
    "".join(
        f"    {{{{- tpl .Values.config.{name} $ | nindent 4 }}}}\n"
        for name in ("service", "inputs", "filters", "outputs")
    ),
)
KAFKA_FRAGMENT = """\
config:
  # This is the team's broker.
  outputs: |
    [OUTPUT]
        Name kafka
        Match *
        Brokers kafka.example:9092
        Topics events
"""
TREE = chart(
    """\
storage: {enabled: false}
config:
  service: {log_level: info}
  pipeline:
    inputs:
      - name: tail
        path: /var/log/containers/*.log
        db: /agent/data/tail.db
    outputs:
      - {name: kafka, match: "*", brokers: "kafka.example:9092", topics: events}
""",
    """\
    {{- $inputs := list }}
    {{- range .Values.config.pipeline.inputs }}
    {{- $inputs = append $inputs (ternary . (omit . "db") $.Values.storage.enabled) }}
    {{- end }}
    {{- $service := merge (dict "daemon" false) .Values.config.service }}
    {{- toYaml (dict "service" $service "pipeline" (merge (dict "inputs" $inputs) .Values.config.pipeline)) | nindent 4 }}
""",
    "main.yaml",
)
PRESETS = chart(
    """\
presets: {logs: {maxRecombineLogSize: 102400}}
command: {extraArgs: []}
securityContext: {}
extraEnvs: []
config:
  receivers: {}
  extensions:
    health_check: {endpoint: "0.0.0.0:13133"}
  processors:
    batch: {}
    memory_limiter: {check_interval: 5s, limit_percentage: 80}
  service:
    extensions: [health_check]
    pipelines:
      logs:
        processors: [memory_limiter, batch]
""",
    """\
    {{- $config := mustMergeOverwrite (include "preset" . | fromYaml) (deepCopy .Values.config) }}
    {{- $_ := set $config.receivers "file_log" (mustMergeOverwrite ($config.receivers.file_log | default dict) $config.receivers.filelog) }}
    {{- $_ := unset $config.receivers "filelog" }}
    {{- $_ := set $config.service "extensions" (append $config.service.extensions "zpages" | uniq) }}
    {{- toYaml $config | nindent 4 }}
""",
    "relay.yaml",
    "otel/opentelemetry-collector-contrib:0.150.0",
) | {
    "chart/templates/_preset.tpl": """\
{{- define "preset" -}}
extensions:
  zpages: {}
receivers:
  filelog:
    include: [/var/log/pods/*/*/*.log]
    start_at: end
    operators:
      - type: container
        max_log_size: {{ .Values.presets.logs.maxRecombineLogSize }}
service:
  pipelines:
    logs:
      receivers: [file_log]
{{- end }}
"""
}


def setting(*path_and_value, file="main.conf", action="set"):
    return ConfigEdit(f"/conf/{file}", action, path_and_value[:-1], path_and_value[-1])


def patched(edits, path="chart", **options):
    """Return the new text of each file by its path in the current folder, after checking that they render exactly the edits."""
    source, programs = (
        ShipperInput(path=path, **options),
        {"helm": lambda: HELM, "kubectl": kubectl},
    )
    draft = read_input(source, **programs)
    expected = apply_edits(draft, source, edits)

    def accepts(changes):
        return differences(expected, render_with(source, changes, **programs), source)

    changes = edit_chart(source, read_config(draft, source), edits, accepts, **programs)
    assert accepts(changes) == []
    return {str(file.relative_to(Path.cwd())): text for file, text in changes.items()}

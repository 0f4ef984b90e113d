"""Edits go into the values or the templates from which a chart renders the config and the pod."""

import tarfile
import textwrap

import pytest
import yaml

from lab.core.errors import Refused
from lab.shippers.fixes.changes import NotExpressible
from lab.shippers.fixes.charts.chart_values import _unpack
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, SetSecurityContext
from tests.support.fix_charts import (
    FRAGMENTS,
    KAFKA_FRAGMENT,
    PRESETS,
    STATE,
    TREE,
    chart,
    patched,
    setting,
)
from tests.support.shipper_inputs import needs_helm, write

pytestmark = needs_helm

RETRY = setting("pipeline", "outputs", 0, "Retry_Limit", "no_limits")
DATABASE = setting("pipeline", "inputs", 0, "DB", "/var/lib/agent/tail.db")
MASKING = """\
config:
  exporters:
    kafka: {brokers: ["kafka.example:9092"]}
  processors:
    transform/mask:  # The auditors require this.
      log_statements: ['replace_pattern(log.body, "[0-9]{16}", "****")']
  service:
    pipelines:
      logs:
        processors: [memory_limiter, transform/mask, batch]
        exporters: [kafka]
"""
OWN_CONFIG = """\
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        {{- if .Values.tagged }}
        Tag pods.*
        {{- end }}
    [OUTPUT]
        Name kafka
        Match *
        Brokers {{ .Values.broker }}:9092
        Topics {{ .Values.topic }}
"""
OWN_DAEMON_SET = """\
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: agent, namespace: {{ .Release.Namespace }}}
spec:
  selector: {matchLabels: {app: agent}}
  template:
    metadata: {labels: {app: agent}}
    spec:
      containers:
        - name: main
          image: IMAGE
          args: [-c, /conf/FILE]
          volumeMounts:
            - {name: config, mountPath: /conf}
            - {name: logs, mountPath: /var/log}
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      volumes:
        - {name: config, configMap: {name: agent}}
        - {name: logs, hostPath: {path: /var/log}}
"""
OWN_VALUES = (
    "tagged: true\nbroker: kafka.example\ntopic: events\nresources: {limits: {memory: 64Mi}}\n"
)


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def archive(name="agent.tgz", source="chart"):
    with tarfile.open(name, "w:gz") as opened:
        opened.add(source, "agent")
    return name


def test_only_the_changed_fragments_are_copied_and_their_templates_stay(tmp_path):
    write(tmp_path, FRAGMENTS | {"prod.yaml": "\ufeff" + KAFKA_FRAGMENT.replace("\n", "\r\n")})
    edits = [
        RETRY,
        setting("service", "Flush", "1"),
        setting("service", "storage.path", "/var/lib/agent"),
        STATE,
    ]
    [(name, text)] = patched(
        [*edits, SetSecurityContext("runAsUser", 0)], values=["prod.yaml"]
    ).items()
    assert name == "prod.yaml"
    assert text.startswith(
        "\ufeff" + f"{KAFKA_FRAGMENT}        Retry_Limit no_limits\n".replace("\n", "\r\n")
    )
    values = yaml.safe_load(text)
    assert (values["flush"], list(values["config"])) == (1, ["outputs", "service"])
    assert values["config"]["service"].count("{{") == 2
    assert set(values) == {
        "config",
        "flush",
        "extraVolumes",
        "extraVolumeMounts",
        "securityContext",
    }


def test_edit_goes_into_the_last_file_that_defines_its_place(tmp_path):
    base = KAFKA_FRAGMENT + "extraVolumes:\n  - {name: mine, emptyDir: {}}\n"
    write(tmp_path, FRAGMENTS | {"base.yaml": base, "prod.yaml": "flush: 2\n"})
    files = patched([RETRY, DATABASE, STATE], values=["base.yaml", "prod.yaml"])
    base, prod = (yaml.safe_load(files[name]) for name in ("base.yaml", "prod.yaml"))
    assert [volume["name"] for volume in base["extraVolumes"]] == ["mine", "state"]
    assert (list(base["config"]), list(prod["config"])) == (["outputs"], ["inputs"])


def test_without_a_values_file_only_a_chart_in_a_folder_is_changed(tmp_path):
    write(tmp_path, TREE | {"agent-values.yaml": "# This belongs to something else.\n"})
    edit = setting("pipeline", "outputs", 0, "retry_limit", "no_limits", file="main.yaml")
    assert list(patched([edit])) == ["chart/values.yaml"]
    assert list(patched([edit], archive())) == ["agent-values-2.yaml"]


def test_value_of_set_is_named_in_the_reason(tmp_path):
    write(tmp_path, TREE)
    edit = setting("pipeline", "outputs", 0, "retry_limit", "no_limits", file="main.yaml")
    output = ",".join(
        f"config.pipeline.outputs[0].{entry}"
        for entry in ("name=kafka", "brokers=b.example:9092", "topics=t")
    )
    with pytest.raises(
        NotExpressible, match=r"--set sets config\.pipeline\.outputs, which overrides"
    ):
        patched([edit], set_values=[output])


def test_key_that_the_chart_hides_is_written_in_upper_case(tmp_path):
    write(tmp_path, TREE | {"prod.yaml": "config:\n  service: {flush: 1}\n"})
    edit = setting("pipeline", "inputs", 0, "db", "/var/lib/agent/tail.db", file="main.yaml")
    values = yaml.safe_load(patched([edit, STATE], values=["prod.yaml"])["prod.yaml"])
    assert values["config"]["pipeline"] == {
        "inputs": [{"name": "tail", "path": "/var/log/containers/*.log", "DB": edit.value}]
    }


def test_flag_is_written_as_in_a_config_of_fluent_bit(tmp_path):
    write(tmp_path, TREE)
    [text] = patched(
        [setting("pipeline", "inputs", 0, "read_from_head", True, file="main.yaml")]
    ).values()
    assert yaml.safe_load(text)["config"]["pipeline"]["inputs"][0]["read_from_head"] == "on"


def test_switch_of_the_chart_is_used_if_it_gives_the_intended_result(tmp_path):
    write(tmp_path, TREE | {"prod.yaml": "# Production\n"})
    volume = AddVolume("data", "/agent/data", {"hostPath": {"path": "/var/agent"}})
    edit = setting("pipeline", "inputs", 0, "db", "/agent/data/tail.db", file="main.yaml")
    assert yaml.safe_load(patched([edit, volume], values=["prod.yaml"])["prod.yaml"]) == {
        "storage": {"enabled": True}
    }
    assert "storage" not in yaml.safe_load(patched([volume], values=["prod.yaml"])["prod.yaml"])


def test_presets_are_extended_and_the_masking_processor_stays(tmp_path):
    write(tmp_path, PRESETS | {"prod.yaml": MASKING})
    edits = [
        setting("receivers", "file_log", "start_at", "beginning", file="relay.yaml"),
        setting("receivers", "file_log", "operators", 0, "max_log_size", 524288, file="relay.yaml"),
        setting("extensions", "file_storage", {"directory": "/var/lib/agent"}, file="relay.yaml"),
        setting("service", "extensions", "file_storage", file="relay.yaml", action="append"),
        setting(
            "service", "pipelines", "logs", "processors", "batch", file="relay.yaml", action="drop"
        ),
        setting("processors", "batch", None, file="relay.yaml", action="remove"),
        AddArgument("--feature-gates=one"),
        AddVariable({"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}),
        STATE,
    ]
    [text] = patched(edits, values=["prod.yaml"]).values()
    values = yaml.safe_load(text)
    assert "processors: [memory_limiter, transform/mask]\n" in text
    assert "transform/mask:  # The auditors require this." in text
    assert values["presets"] == {"logs": {"maxRecombineLogSize": 524288}}
    assert values["config"]["receivers"] == {"filelog": {"start_at": "beginning"}}


def test_list_that_a_preset_makes_is_copied(tmp_path):
    write(tmp_path, PRESETS | {"prod.yaml": MASKING})
    edit = setting("receivers", "file_log", "operators", 0, "on_error", "send", file="relay.yaml")
    values = yaml.safe_load(patched([edit], values=["prod.yaml"])["prod.yaml"])
    assert values["config"]["receivers"]["filelog"] == {
        "operators": [{"type": "container", "max_log_size": 102400, "on_error": "send"}]
    }


def test_values_of_a_packed_subchart_go_below_its_alias(tmp_path):
    parent = "apiVersion: v2\nname: platform\nversion: 1.0.0\ndependencies: [{name: agent, version: 1.0.0, alias: logs}]\n"
    values = "logs:\n" + textwrap.indent(KAFKA_FRAGMENT, "  ")
    write(
        tmp_path,
        FRAGMENTS
        | {
            "platform/Chart.yaml": parent,
            "platform/values.yaml": values,
            "platform/charts/.keep": "",
        },
    )
    archive("platform/charts/agent-1.0.0.tgz")
    files = patched([RETRY, DATABASE, setting("service", "Flush", "1"), STATE], "platform")
    assert list(yaml.safe_load(files["platform/values.yaml"])) == ["logs"]


def test_own_templates_are_edited_outside_their_conditions(tmp_path):
    write(tmp_path, chart(OWN_VALUES, OWN_CONFIG, daemon_set=OWN_DAEMON_SET))
    files = patched([RETRY, DATABASE, STATE, SetSecurityContext("runAsUser", 0)])
    assert set(files) == {"chart/templates/config.yaml", "chart/templates/daemonset.yaml"}
    assert "{{- end }}\n        DB /var/lib/agent/tail.db\n" in files["chart/templates/config.yaml"]
    assert (
        "Topics {{ .Values.topic }}\n        Retry_Limit no_limits\n"
        in files["chart/templates/config.yaml"]
    )
    assert "{{- end }}\n          securityContext:" in files["chart/templates/daemonset.yaml"]
    with pytest.raises(
        NotExpressible, match=r"no value of the chart changes pipeline\.outputs\[0\]\.Retry_Limit"
    ):
        patched([RETRY], archive())


def test_file_that_a_template_reads_is_edited(tmp_path):
    body = '    {{- tpl (.Files.Get "files/main.conf") . | nindent 4 }}\n'
    write(
        tmp_path, chart(OWN_VALUES, body) | {"chart/files/main.conf": textwrap.dedent(OWN_CONFIG)}
    )
    assert patched([RETRY]) == {
        "chart/files/main.conf": textwrap.dedent(OWN_CONFIG) + "    Retry_Limit no_limits\n"
    }


def test_filled_in_value_is_never_written_into_a_template(tmp_path):
    body = """\
    pipeline:
      inputs:
        - {name: tail, path: /var/log/containers/*.log}
      outputs:
        - {name: kafka, brokers: "kafka.example:9092", topics: {{ .Values.topic }} }
"""
    write(tmp_path, chart(OWN_VALUES, body, "main.yaml"))
    with pytest.raises(NotExpressible):
        patched([setting("pipeline", "outputs", 0, "retry_limit", "no_limits", file="main.yaml")])


def test_an_archive_writes_no_link_and_nothing_outside_its_folder(tmp_path):
    link = tarfile.TarInfo("link")
    link.type, link.linkname = tarfile.SYMTYPE, ".."
    with tarfile.open(tmp_path / "bad.tgz", "w:gz") as opened:
        for member in (link, tarfile.TarInfo("link/outside"), tarfile.TarInfo("../outside")):
            opened.addfile(member)
    with pytest.raises(Refused, match="outside the chart"):
        _unpack(tmp_path / "bad.tgz", tmp_path / "unpacked")
    assert not (tmp_path / "outside").exists()

"""A vendor's chart whose template writes the config is patched through its own values."""

import tarfile

import pytest
import yaml

from lab.shippers.fixes.changes import NotExpressible
from tests.support.fix_charts import chart, patched, setting
from tests.support.shipper_inputs import needs_helm, write

pytestmark = needs_helm

CLASSIC = """\
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        Mem_Buf_Limit {{ .Values.reader.memory }}
        {{- with .Values.reader.more }}{{ . | nindent 8 }}{{ end }}
    [OUTPUT]
        Name kafka
        Brokers {{ .Values.sink.broker }}
        Topics events
HOOK
{{- if .Values.sections }}
{{ .Values.sections | indent 4 }}
{{- end }}
"""
DEFAULTS = "reader: {memory: 5MB}\nsink:\n  broker: kafka.example:9092\n  # tail: |\n"
DIRECT = "{{- if .Values.sink.tail }}\n{{ .Values.sink.tail | indent 8 }}\n{{- end }}"
RELATIVE = "{{- with .Values.sink }}{{ with .tail }}{{ . | nindent 8 }}{{ end }}{{ end }}"
COLLECTOR = """\
    receivers:
      filelog: {include: [/var/log/pods/*/*/*.log]}
    exporters:
      kafka:
        brokers: [kafka.example:9092]
        {{- with .Values.tuning }}{{ . | nindent 8 }}{{ end }}
    service:
      pipelines:
        logs: {receivers: [filelog], exporters: [kafka]}
"""
RETRY = setting("pipeline", "outputs", 0, "Retry_Limit", "no_limits")


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def patched_values(folder, files, edits, values="{}\n", **options):
    """Package a chart, so that its templates cannot be edited, and return the patched values."""
    write(folder, files | {"prod.yaml": values})
    with tarfile.open("agent.tgz", "w:gz") as archive:
        archive.add("chart", "agent")

    changed = patched(edits, "agent.tgz", values=["prod.yaml"], **options)
    assert list(changed) == ["prod.yaml"]
    return yaml.safe_load(changed["prod.yaml"])


def classic_chart(hook=DIRECT, defaults=DEFAULTS):
    return chart(defaults, CLASSIC.replace("HOOK", hook))


@pytest.mark.parametrize("hook", [DIRECT, RELATIVE])
@pytest.mark.parametrize("default", ["", '  tail: ""\n'])
def test_unset_text_values_get_the_settings_of_their_sections(tmp_path, hook, default):
    edits = [
        RETRY,
        setting("pipeline", "outputs", 0, "Workers", "2"),
        setting("pipeline", "inputs", 0, "Rotate_Wait", "60"),
    ]
    assert patched_values(tmp_path, classic_chart(hook, DEFAULTS + default), edits) == {
        "sink": {"tail": "Retry_Limit no_limits\nWorkers 2\n"},
        "reader": {"more": "Rotate_Wait 60\n"},
    }


@pytest.mark.parametrize(
    ("old", "new"),
    [("Workers 2", "Workers 2\nRetry_Limit no_limits"), ("Retry_Limit 1", "Retry_Limit no_limits")],
)
def test_text_value_with_one_line_is_edited(tmp_path, old, new):
    values = patched_values(tmp_path, classic_chart(), [RETRY], f"sink:\n  tail: {old}\n")
    assert values == {"sink": {"tail": new}}


def test_value_that_prints_a_setting_is_changed(tmp_path):
    edit = setting("pipeline", "inputs", 0, "mem_buf_limit", "32M")
    assert patched_values(tmp_path, classic_chart(), [edit]) == {"reader": {"memory": "32M"}}


def test_text_value_of_a_yaml_config_gets_nested_settings(tmp_path):
    files = chart("{}\n", COLLECTOR, "relay.yaml", "otel/opentelemetry-collector-contrib:0.150.0")
    edit = setting("exporters", "kafka", "sending_queue", "queue_size", 5000, file="relay.yaml")
    tuning = patched_values(tmp_path, files, [edit])["tuning"]
    assert yaml.safe_load(tuning) == {"sending_queue": {"queue_size": 5000}}


def test_key_that_the_template_writes_is_not_repeated(tmp_path):
    files = chart("{}\n", COLLECTOR, "relay.yaml", "otel/opentelemetry-collector-contrib:0.150.0")
    edit = setting("exporters", "kafka", "brokers", ["other.example:9092"], file="relay.yaml")
    with pytest.raises(NotExpressible):
        patched_values(tmp_path, files, [edit])


def test_value_that_an_option_sets_does_not_hide_the_others(tmp_path):
    options = {"set_values": ["reader.more=Rotate_Wait 5"]}
    values = patched_values(tmp_path, classic_chart(), [RETRY], **options)
    assert values == {"sink": {"tail": "Retry_Limit no_limits\n"}}

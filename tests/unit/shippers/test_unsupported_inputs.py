"""A shipper that the lab cannot test is refused with its program and its destination."""

import pytest

from tests.shipper_inputs import PASSWORD, manifests, refusal

URL = f"https://me:{PASSWORD}@store.example:3100/push/{PASSWORD}?token={PASSWORD}"
ALLOY = f'loki.source.file "node" {{}}\nloki.write "store" {{\n  endpoint {{\n    url = "{URL}"\n  }}\n}}\n'
PROMTAIL = f"clients:\n  - url: {URL}\nscrape_configs: []\n"


@pytest.mark.parametrize(
    ("program", "config", "output"),
    [
        ("Fluent Bit", "[OUTPUT]\n  Name opensearch\n  Host store.example\n", "opensearch to store.example ("),
        ("Fluent Bit", "[OUTPUT]\n  Name http\n  Host ${STORE}\n", "http to ${STORE} ("),
        ("Fluent Bit", "[OUTPUT]\n  Name cloudwatch_logs\n", "cloudwatch_logs ("),
        ("Vector", f"sinks:\n  out: {{type: loki, endpoint: '{URL}'}}\n", "loki to store.example:3100 ("),
        ("Filebeat", "filebeat.inputs: []\noutput.logstash: {hosts: ['store.example:5044']}\n", "logstash to store.example:5044 ("),
        (
            "OpenTelemetry Collector",
            f"exporters: {{otlphttp: {{endpoint: '{URL}'}}}}\nservice: {{pipelines: {{logs: {{exporters: [otlphttp]}}}}}}\n",
            "otlphttp to store.example:3100 (",
        ),
        ("Fluentd", "<match **>\n @type forward\n <server>\n  host store.example\n </server>\n</match>\n", "forward to store.example ("),
        ("syslog-ng", f'@version: 4.0\nlog {{ destination {{ http(url("{URL}")); }}; }};\n', "http to store.example:3100 ("),
        ("rsyslog", 'module(load="imfile")\naction(type="omfwd" target="store.example")\n', "omfwd to store.example ("),
    ],
)
def test_other_destination_is_named_and_no_kafka_output_is_advised(tmp_path, program, config, output):
    error = refusal(tmp_path, {"main": config})
    assert f"the config of {program} has no Kafka output, only {output}" in error
    assert "other destinations are not supported" in error
    assert [text for text in (PASSWORD, "add ") if text in error] == []


@pytest.mark.parametrize(("program", "config"), [("Alloy", ALLOY), ("Promtail", PROMTAIL)])
def test_other_program_is_named_by_its_image_or_its_config(tmp_path, program, config):
    inputs = [config, manifests(config, container={"image": "team/agent:1"}), manifests("x", container={"image": f"{program.lower()}:3"})]
    errors = [refusal(tmp_path, {"main.yaml": each}) for each in inputs]
    assert all(f"{program}, which is not supported" in error for error in errors)
    assert all("sends to store.example:3100 with" in error for error in errors[:2])
    assert [text for text in (PASSWORD, "--program") if text in str(errors)] == []

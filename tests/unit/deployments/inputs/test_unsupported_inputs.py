"""A shipper that the lab cannot test is refused with its program and its destination."""

import pytest

from tests.support.shipper_inputs import PASSWORD, refusal

URL = f"https://me:{PASSWORD}@store.example:3100/push/{PASSWORD}?token={PASSWORD}"


@pytest.mark.parametrize(
    ("program", "config", "output"),
    [
        (
            "Fluent Bit",
            "[OUTPUT]\n  Name forward\n  Host store.example\n",
            "forward to store.example (",
        ),
        ("Fluent Bit", "[OUTPUT]\n  Name datadog\n  Host ${STORE}\n", "datadog to ${STORE} ("),
        ("Fluent Bit", "[OUTPUT]\n  Name cloudwatch_logs\n", "cloudwatch_logs ("),
        (
            "Vector",
            f"sinks:\n  out: {{type: aws_s3, endpoint: '{URL}'}}\n",
            "aws_s3 to store.example:3100 (",
        ),
        (
            "Filebeat",
            "filebeat.inputs: []\noutput.logstash: {hosts: ['store.example:5044']}\n",
            "logstash to store.example:5044 (",
        ),
        (
            "OpenTelemetry Collector",
            f"exporters: {{sumologic: {{endpoint: '{URL}'}}}}\nservice: {{pipelines: {{logs: {{exporters: [sumologic]}}}}}}\n",
            "sumologic to store.example:3100 (",
        ),
        (
            "Fluentd",
            "<match **>\n @type forward\n <server>\n  host store.example\n </server>\n</match>\n",
            "forward to store.example (",
        ),
        (
            "syslog-ng",
            f'@version: 4.0\nlog {{ destination {{ loki(url("{URL}")); }}; }};\n',
            "loki to store.example:3100 (",
        ),
        (
            "rsyslog",
            'module(load="imfile")\naction(type="omfwd" target="store.example")\n',
            "omfwd to store.example (",
        ),
    ],
)
def test_other_destination_is_named_and_no_further_output_is_advised(
    tmp_path, program, config, output
):
    error = refusal(tmp_path, {"main": config})
    assert f"{program} has no output that the lab can serve, only {output}" in error
    assert [text for text in (PASSWORD, "add ") if text in error] == []

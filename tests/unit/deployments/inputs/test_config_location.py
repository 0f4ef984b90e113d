"""The lab finds a config wherever its program does."""

import pytest

from tests.support.shipper_inputs import fluent_bit, load, manifests, refusal

CLASSIC = "[INPUT]\n  Name tail\n  Path /var/log/containers/*.log\n"
CLASSIC_OUTPUT = "[OUTPUT]\n  Name loki\n  Host store.example\n"
SOURCES = "sources: {pods: {type: file, include: [/var/log/pods/*/*/*.log]}}\n"
SINK = "{type: loki, endpoint: 'http://store.example:3100'}"
VECTOR = f"{SOURCES}sinks: {{out: {SINK}}}\n"
FILEBEAT = "filebeat.inputs: [{type: filestream, paths: [/var/log/pods/*/*/*.log]}]\noutput.elasticsearch.hosts: [store.example]\n"
FLUENTD = "<source>\n @type tail\n path /var/log/containers/*.log\n</source>\n<match **>\n @type http\n endpoint http://store.example\n</match>\n"
COLLECTOR = """receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}}
exporters: {otlp: {endpoint: "store.example:4317"}}
service: {pipelines: {logs: {receivers: [filelog], exporters: [otlp]}}}
"""
BIT = {"a.conf": CLASSIC + CLASSIC_OUTPUT}


def mounted(image, files, env=None, **container):
    """Return manifests whose container has these files below /config."""
    variables = [{"name": name, "value": value} for name, value in (env or {}).items()]
    config_map, daemon_set = manifests(
        container={"image": f"{image}:9", "args": [], "env": variables, **container}
    )
    config_map["data"] = {name.replace("/", "-"): text for name, text in files.items()}
    items = [{"key": name.replace("/", "-"), "path": name} for name in files]
    daemon_set["spec"]["template"]["spec"]["volumes"][0]["configMap"]["items"] = items
    return {"all.yaml": [config_map, daemon_set]}


FOUND = {
    "workdir": mounted("fluent-bit", BIT, args=["-w", "/config", "-c", "a.conf"]),
    "attached value": mounted("fluent-bit", BIT, args=["-c/config/a.conf"]),
    "include in the workdir": mounted(
        "fluent-bit",
        {"main/a.conf": f"{CLASSIC}@INCLUDE b.conf", "b.conf": CLASSIC_OUTPUT},
        args=["--workdir=/config", "-c", "main/a.conf"],
    ),
    "include in the workingDir": mounted(
        "fluent-bit",
        {"main/a.conf": f"{CLASSIC}@INCLUDE b.conf", "b.conf": CLASSIC_OUTPUT},
        args=["-c", "main/a.conf"],
        workingDir="/config",
    ),
    "shell": mounted(
        "fluent-bit",
        BIT,
        {"MAIN": "a.conf"},
        command=["sh", "-c", 'cd /config && head -c 9 x; exec fluent-bit -c "$MAIN"'],
    ),
    "script": mounted(
        "fluent-bit",
        BIT | {"run": '#!/bin/sh\n# -c x\nexec /bin/fluent-bit \\\n "$@"\n'},
        command=["/config/run"],
        args=["-c", "/config/a.conf"],
    ),
    "list in a variable": mounted(
        "vector",
        {"a.yaml": SOURCES, "b.yaml": f"sinks: {{out: {SINK}}}"},
        {"VECTOR_CONFIG": "/config/a.yaml,/config/b.yaml"},
    ),
    "folder in a variable": mounted(
        "vector", {"a.yaml": SOURCES, "sinks/out.yaml": SINK}, {"VECTOR_CONFIG_DIR": "/config"}
    ),
    "no extension": mounted("vector", {"main": VECTOR}, args=["--config-yaml", "/config/main"]),
    "option before variable": mounted(
        "vector",
        {"a.yaml": VECTOR},
        {"VECTOR_CONFIG": "/other.yaml"},
        args=["-c", "/config/a.yaml"],
    ),
    "path.config": mounted(
        "filebeat", {"a.yml": FILEBEAT}, args=["--path.config", "/config", "-c", "a.yml"]
    ),
    "name in another image": mounted("fluentd", {"a.conf": FLUENTD}, {"FLUENTD_CONF": "a.conf"}),
    "variable of fluentd": mounted(
        "fluentd", {"a.conf": FLUENTD}, {"FLUENT_CONF": "/config/a.conf"}
    ),
    "second provider": mounted(
        "otelcol",
        {"a.yaml": COLLECTOR},
        args=["--config=file:/config/a.yaml", "--config=yaml:a::b: c"],
    ),
}


@pytest.mark.parametrize("files", FOUND.values(), ids=FOUND)
def test_config_is_found(tmp_path, files):
    assert [output.addresses[0].host for output in load(tmp_path, files).outputs] == [
        "store.example"
    ]


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        (
            mounted(
                "fluent-bit",
                {"a.conf": f"[SERVICE]\n  Parsers_File parsers.conf\n{BIT['a.conf']}"},
                args=["-c/config/a.conf"],
            ),
            "not exist",
        ),
        (mounted("fluent-bit", {}, args=["-i", "tail", "-o", "loki"]), "on the command line"),
        (mounted("otelcol", {}, {"ALL": COLLECTOR}, args=["--config=env:ALL"]), "from `env:`"),
        (
            mounted("vector", {"a.yaml": VECTOR}, {"VECTOR_CONFIG_YAML": "/config/b.yaml"}),
            "from /config/b.yaml",
        ),
    ],
    ids=range(4),
)
def test_config_that_cannot_be_read_gets_the_true_reason(tmp_path, files, cause):
    assert cause in refusal(tmp_path, files)


def test_advice_for_a_config_in_the_image_gives_a_plan(tmp_path):
    files = mounted("fluentd", {}, {"FLUENT_ELASTICSEARCH_HOST": "store.example"})
    assert "--program other --destination KIND=URL" in refusal(tmp_path, files)
    deployment = load(
        tmp_path, files, program="other", destination=["opensearch=http://store.example:9200"]
    )
    assert not any("does not name" in warning for warning in deployment.warnings)


def test_missing_config_map_can_be_added(tmp_path):
    config_map, daemon_set = manifests(fluent_bit())
    files = {"agent.yaml": [daemon_set], "config.yaml": [config_map]}
    assert "-f FILE" in refusal(tmp_path, files)
    assert load(tmp_path, files, values=[str(tmp_path / "config.yaml")]).topic_names == ("events",)

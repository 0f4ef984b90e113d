"""Tests what holds for the fixes of any config, on generated ones."""

import numpy as np
import pytest

from lab.deployments.formats.tree import ConfigEdit
from lab.shippers.fixes.edits import edits_of
from lab.shippers.scenarios.table import SCENARIOS
from tests.support.fix_rule_inputs import ALL, STATE, collector, deploy, filebeat, fluent_bit, read

BROKERS = "b.example:9092"


def one(chance, options):
    return options[chance.integers(len(options))]


def some(chance, **options):
    """Return about half of the settings, each with one of its values. Two underscores in a key stand for a dot."""
    return {
        key.replace("__", "."): one(chance, values)
        for key, values in options.items()
        if chance.random() < 0.5
    }


def generate_fluent_bit(chance):
    tail = some(
        chance,
        DB=["/var/log/a.db", "/tmp/a.db"],
        Read_From_Head=["On", "off"],
        refresh_interval=[1, 30],
        Mem_Buf_Limit=["5MB"],
    )
    tail |= some(
        chance,
        storage__type=["memory", "filesystem"],
        multiline__parser=["docker", "cri"],
        parser=["docker"],
    )
    kinds = [
        {"name": name, "host": "store.example"}
        for name in ("es", "loki", "splunk", "http", "opentelemetry")
    ]
    output = one(chance, [*kinds, *[{"name": "kafka", "brokers": BROKERS}] * 3])
    output = output | some(chance, Retry_Limit=["False", 5], storage__total_limit_size=["5M", "2G"])
    steps = [
        {"name": "modify", "match": "*", "add": f"step {number}"}
        for number in chance.permutation(3).tolist()
    ]
    unrelated = {
        "inputs": [{"name": "systemd", "tag": "host.*"}],
        "outputs": [{"name": "es", "host": "es.example", "match": "host.*"}],
    }
    service = {"flush": 1} | some(
        chance, storage__path=["/var/log/buffer", "/tmp/buffer"], scheduler__cap=[5, 300]
    )
    config = fluent_bit(tail, output, filters=steps, service=service, **unrelated)
    if chance.random() < 0.5:
        return config
    sections = [
        ("service", service),
        *((kind[:-1], each) for kind, entries in config["pipeline"].items() for each in entries),
    ]
    lines = [
        f"[{kind.upper()}]\n" + "".join(f"    {key} {value}\n" for key, value in each.items())
        for kind, each in sections
    ]
    return {"main.conf": "\n".join(lines)}


def generate_collector(chance):
    operators = [
        [{"type": "container"}],
        [{"type": "container", "max_log_size": 102400}],
        [{"type": "json_parser"}],
    ]
    receiver = some(
        chance, start_at=["end", "beginning"], storage=["file_storage"], operators=operators
    )
    queue = some(
        chance,
        enabled=[True, False],
        storage=["file_storage"],
        queue_size=[5000],
        batch=[{"min_size": 100}],
    )
    url = {"endpoint": "https://store.example:443"}
    name, own = one(
        chance,
        [
            ("kafka/a", {"brokers": [BROKERS]}),
            ("otlp", url),
            ("otlphttp", url),
            ("elasticsearch", url),
            ("splunk_hec", url),
        ],
    )
    exporter = own | some(chance, sending_queue=[queue])
    processors = chance.permutation(
        ["batch", "transform/mask", "memory_limiter", "k8sattributes"]
    ).tolist()[:3]
    extensions = {"file_storage": {"directory": one(chance, ["/data", "/tmp", "/var/log/otel"])}}
    return collector(
        receiver,
        {name: exporter},
        processors,
        extensions=extensions,
        service={"extensions": ["file_storage"]},
    )


def generate_filebeat(chance):
    scanner = some(
        chance, check_interval=["100ms", "1m"], symlinks=[True], fingerprint__enabled=[True, False]
    )
    source = one(
        chance,
        [
            {"prospector.scanner": scanner},
            {"prospector": {"scanner": scanner}},
            {"type": "container"},
            {"type": "log"},
        ],
    )
    output = one(
        chance,
        [
            {"output.kafka": {"hosts": [BROKERS], "topic": "a"}},
            {"output": {"elasticsearch": {"hosts": ["es.example"]}}},
        ],
    )
    queue = one(
        chance,
        [
            {},
            {"queue.mem.events": 100},
            {"queue": {"mem": {"events": 100}}},
            {"queue.disk": {"max_size": "10MB"}},
        ],
    )
    steps = [{"add_tags": {"tags": [f"step{number}"]}} for number in chance.permutation(3).tolist()]
    return filebeat(
        source,
        **output,
        **queue,
        processors=steps,
        **some(chance, path__data=["/data", "/tmp/data"]),
    )


def unrelated(program, tree):
    """Return the parts of a generated config that no fix may change."""
    if program == "fluent-bit":
        pipeline = tree["pipeline"]
        routes = [(output["name"], output["match"]) for output in pipeline["outputs"]]
        return (
            pipeline["filters"],
            pipeline["inputs"][1:],
            pipeline["outputs"][1:],
            routes,
            pipeline["inputs"][0]["path"],
        )
    if program == "otel-collector":
        logs = tree["service"]["pipelines"]["logs"]
        return tree["processors"], logs | {
            "processors": [name for name in logs["processors"] if name != "batch"]
        }
    return tree["processors"], tree["filebeat.inputs"][0]["paths"]


def leaves(tree, path=()):
    if not isinstance(tree, dict | list):
        return {path: tree}
    items = tree.items() if isinstance(tree, dict) else enumerate(tree)
    return {
        place: value for key, item in items for place, value in leaves(item, (*path, key)).items()
    }


GENERATORS = {
    "fluent-bit": generate_fluent_bit,
    "otel-collector": generate_collector,
    "filebeat": generate_filebeat,
}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
@pytest.mark.parametrize("program", GENERATORS)
def test_fixes_apply_load_and_leave_nothing_to_fix(tmp_path, program, seed):
    chance = np.random.default_rng(seed)
    pod = one(chance, [{}, STATE]) | some(
        chance, pod=[{"securityContext": {"runAsUser": user}} for user in (0, 1000)]
    )
    original = deploy(tmp_path, program, GENERATORS[program](chance), **pod)
    allowed = [choice for choice in ALL if chance.random() < 0.5]
    fixes = original.usable(allowed)
    assert 0 < len(fixes) <= 7
    assert {name for fix in original.fixes(allowed).values() for name in fix.scenarios} <= {
        scenario.name for scenario in SCENARIOS
    }
    fixed = original.fixed(allowed)
    assert fixed.load().program == program
    assert not fixed.usable(allowed)
    before, after = original.tree(), fixed.tree()
    assert unrelated(program, after) == unrelated(program, before)
    edited = [edit.path for edit in edits_of(fixes.values()) if isinstance(edit, ConfigEdit)]
    kept = {
        place: value
        for place, value in leaves(before).items()
        if not any(place[: len(path)] == path for path in edited)
    }
    assert kept.items() <= leaves(after).items()
    alone = one(chance, list(fixes))
    assert alone not in original.fixed(allowed, alone).usable(allowed)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("program", "config"),
    [("fluent-bit", fluent_bit), ("otel-collector", collector), ("filebeat", filebeat)],
)
def test_every_subset_loads_and_has_a_volume_for_its_state(tmp_path, program, config):
    variants = [deploy(tmp_path, program, config())]
    for fix in variants[0].usable(["root", "old-protocol"]).values():
        variants += [variant.edited(fix.edits) for variant in variants]
    for variant in variants:
        has_state = any(
            word in str(variant.tree())
            for word in ("/var/lib/", "filesystem", "file_storage", "queue.disk")
        )
        assert variant.load().state_paths == (
            ("/var/lib/log-shipper/logging/agent",) if has_state else ()
        )


def test_another_program_has_no_fixes(tmp_path):
    assert read(tmp_path, "syslog-ng").fixes(ALL) == {}

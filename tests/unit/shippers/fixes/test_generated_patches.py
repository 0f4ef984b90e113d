"""For generated configs and manifests, the patch applies and loads, keeps everything else, and leaves nothing for a second fix."""

import re
import textwrap
from pathlib import Path

import numpy as np
import pytest
import yaml

from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.edits import CHOICES, edits_of
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.text.config_text import parse_config
from tests.support.shipper_inputs import manifests, write
from tests.support.shipper_patches import changed_names, config_of, git_apply, patch_of

IMAGES = {
    "fluent-bit": "fluent/fluent-bit:5.1.1",
    "otel-collector": "otel/opentelemetry-collector-contrib:0.165.0",
    "filebeat": "docker.elastic.co/beats/filebeat:9.5.0",
}
LOGS = "/var/log/containers/*.log"


def pick(rng, *options):
    return options[rng.integers(len(options))]


def some(rng, settings):
    """Return about half of the settings, in any order."""
    return {
        key: settings[key]
        for key in map(str, rng.permutation(list(settings)))
        if rng.random() < 0.5
    }


def fluent_bit(rng):
    tail = {"name": "tail", "path": LOGS, "tag": "kube.*"} | some(
        rng, {"mem_buf_limit": "5MB", "refresh_interval": 10}
    )
    kafka = {"name": "kafka", "match": "*", "brokers": "b1.example:9092", "topics": "events"}
    http = {"name": "http", "match": "*", "host": "logs.example", "port": 8080, "format": "json"}
    pipeline = {
        "inputs": [*pick(rng, [], [{"name": "cpu", "tag": "cpu"}]), tail],
        "filters": [
            {"name": "modify", "match": "*", "add": "team blue"},
            {"name": "modify", "match": "*", "remove": "card"},
        ],
        "outputs": [pick(rng, kafka, http) | some(rng, {"retry_limit": 3, "workers": 1})],
    }
    return pick(rng, {}, {"service": {"flush": 1, "log_level": "warn"}}) | {"pipeline": pipeline}


def collector(rng):
    receiver, suffix = pick(rng, "filelog", "filelog/pods"), pick(rng, "", "/central")
    kind, exporter = pick(
        rng,
        ("kafka", {"brokers": ["b1.example:9092"], "logs": {"topic": "events"}}),
        ("otlphttp", {"endpoint": "http://logs.example:4318"}),
    )
    processors = {"attributes/mask": {"actions": [{"key": "card", "action": "hash"}]}} | some(
        rng, {"batch": pick(rng, None, {})}
    )
    return {
        "receivers": {
            receiver: {"include": ["/var/log/pods/*/*/*.log"]}
            | some(rng, {"start_at": "end", "include_file_path": True})
        },
        "processors": processors,
        "exporters": {
            kind + suffix: exporter
            | some(rng, {"sending_queue": {"queue_size": 50}, "timeout": "7s"})
        },
        "service": {
            "pipelines": {
                "logs": {
                    "receivers": [receiver],
                    "processors": list(processors),
                    "exporters": [kind + suffix],
                }
            }
        },
    }


def filebeat(rng):
    links = pick(
        rng, {"prospector.scanner.symlinks": True}, {"prospector": {"scanner": {"symlinks": True}}}
    )
    inputs = [
        {
            "type": "filestream",
            "id": "pods",
            "paths": [LOGS],
            "parsers": [{"container": {}}],
            **links,
        }
    ]
    kafka = {"hosts": ["b1.example:9092"], "topic": "events"} | some(
        rng, {"compression": "lz4", "required_acks": 1}
    )
    return {
        **pick(rng, {"filebeat.inputs": inputs}, {"filebeat": {"inputs": inputs}}),
        "processors": [{"drop_fields": {"fields": ["card"]}}, {"add_tags": {"tags": ["blue"]}}],
        **pick(rng, {"output.kafka": kafka}, {"output": {"kafka": kafka}}),
    }


GENERATORS = {"fluent-bit": fluent_bit, "otel-collector": collector, "filebeat": filebeat}


def as_classic(rng, tree):
    spell, indent = pick(rng, str, str.title), pick(rng, "    ", "  ")
    sections = [("SERVICE", tree["service"])] if "service" in tree else []
    sections += [
        (kind[:-1].upper(), settings)
        for kind, plugins in tree["pipeline"].items()
        for settings in plugins
    ]
    lines = [
        [f"[{name}]", *(f"{indent}{spell(key):18} {value}" for key, value in settings.items())]
        for name, settings in sections
    ]
    return (
        "".join(
            f"# remark {number}\n" + "\n".join(section) + "\n\n"
            for number, section in enumerate(lines)
        ).rstrip()
        + "\n"
    )


def as_yaml(rng, tree, word="remark"):
    text = yaml.safe_dump(
        tree,
        sort_keys=False,
        indent=pick(rng, 2, 4),
        default_flow_style=pick(rng, False, None),
        width=1000,
    )
    lines = []
    for number, line in enumerate(text.splitlines()):
        above = f"{line[: len(line) - len(line.lstrip())]}# {word} {number}\n{line}"
        lines.append(
            line if "CONFIG" in line else pick(rng, line, line, f"{line}  # {word} {number}", above)
        )
    return f"# {word} 999\n" + "\n".join(lines) + "\n"


def as_manifests(rng, program, name, config):
    container = {
        "image": IMAGES[program],
        "args": ["-c" if program == "filebeat" else "--config", f"/config/{name}"],
    }
    container |= some(
        rng,
        {
            "env": [{"name": "ZONE", "value": "a"}],
            "securityContext": {"readOnlyRootFilesystem": True},
        },
    )
    daemon_set = manifests(container=container)[1]
    start = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: agent, namespace: logging}}\ndata:\n  {name}: {pick(rng, '|', '|-')}\n"
    return "---\n".join(
        map(
            str,
            rng.permutation(
                [start + textwrap.indent(config, "    "), as_yaml(rng, daemon_set, "pod remark")]
            ),
        )
    )


def generated_input(rng, program):
    """Return the name and the bytes of a file."""
    tree, is_classic = GENERATORS[program](rng), program == "fluent-bit" and rng.random() < 0.5
    name, text = (
        ("main.conf", as_classic(rng, tree)) if is_classic else ("main.yaml", as_yaml(rng, tree))
    )
    if rng.random() < 0.6:
        name, text = "all.yaml", as_manifests(rng, program, name, text)
    text = pick(rng, text, text, text.rstrip("\n")).replace("\n", pick(rng, "\n", "\r\n"))
    return name, text.encode(pick(rng, "utf-8", "utf-8", "utf-8-sig"))


def unrelated_settings(config):
    tree, spec = parse_config(config.program, config.files[0].text), config.container.spec
    steps = tree["pipeline"]["filters"] if config.program == "fluent-bit" else tree["processors"]
    if config.program == "otel-collector":
        steps = [
            (name, steps[name])
            for name in tree["service"]["pipelines"]["logs"]["processors"]
            if name != "batch"
        ]
    addresses = [(broker.host, broker.port) for broker in config.settings.brokers]
    return (
        steps,
        addresses,
        list(config.settings.topics),
        len(config.settings.http_outputs),
        spec["image"],
        spec.get("resources"),
    )


def form(content):
    """Return a file's comments, whether it has a byte order mark, and its kinds of line end."""
    return (
        re.findall(rb"# (?:pod )?remark \d+", content),
        content.startswith(b"\xef\xbb\xbf"),
        set(re.findall(rb"\r?\n", content)),
    )


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("program", GENERATORS)
def test_a_fix_changes_only_its_settings_and_a_second_one_changes_nothing(
    tmp_path, monkeypatch, program, seed
):
    monkeypatch.chdir(tmp_path)
    rng = np.random.default_rng([seed, len(program)])
    name, content = generated_input(rng, program)
    write(tmp_path, {name: content})
    allowed = list(CHOICES) if seed % 2 else ["root"]
    before = config_of(name)
    edits = edits_of(fix for fix in find_fixes(before, allowed) if set(fix.choices) <= set(allowed))
    patch = patch_of(name, edits)
    assert changed_names(patch) == [name]
    git_apply(patch)

    load_deployment(ShipperInput(path=name))
    after = config_of(name)
    assert unrelated_settings(after) == unrelated_settings(before)
    assert form(Path(name).read_bytes()) == form(content)
    assert (
        patch_of(
            name,
            edits_of(fix for fix in find_fixes(after, allowed) if set(fix.choices) <= set(allowed)),
        ).diff
        == b""
    )

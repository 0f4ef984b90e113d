"""Deploys small configs of the three programs that have rules, and applies their fixes."""

from dataclasses import dataclass, field, replace
from pathlib import Path

import yaml

from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.detect import read_input
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.edits import CHOICES, edits_of
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.text.config_text import parse_config
from tests.support.shipper_inputs import load, manifests, write

ALL = tuple(CHOICES)
POD_LOGS = "/var/log/pods/*/*/*.log"
IMAGES = {
    "fluent-bit": "fluent/fluent-bit:5.1.1",
    "otel-collector": "otel/opentelemetry-collector-contrib:0.158.0",
    "filebeat": "docker.elastic.co/beats/filebeat:9.5.0",
}
STATE = {
    "mounts": [{"name": "data", "mountPath": "/data"}],
    "volumes": [{"name": "data", "hostPath": {"path": "/var/agent"}}],
}


@dataclass(frozen=True)
class Shipper:
    folder: Path
    source: ShipperInput
    draft: Draft
    terms: dict = field(default_factory=dict)

    @property
    def config(self):
        return read_config(self.draft, self.source)

    def fixes(self, allowed=()):
        return {fix.name: fix for fix in find_fixes(self.config, allowed, **self.terms)}

    def on_terms(self, **terms):
        return replace(self, terms=terms)

    def usable(self, allowed=()):
        return {
            name: fix
            for name, fix in self.fixes(allowed).items()
            if fix.edits and set(fix.choices) <= set(allowed)
        }

    def edited(self, edits):
        return replace(self, draft=apply_edits(self.draft, self.source, edits))

    def fixed(self, allowed=(), *names):
        usable = self.usable(allowed)
        return self.edited(edits_of(usable[name] for name in names or usable))

    def tree(self, index=0):
        config = self.config
        return parse_config(config.program, config.files[index].text)

    def load(self):
        return load(self.folder, {"edited.yaml": self.draft.objects})


def read(folder, path, **options):
    source = ShipperInput(path=str(path), **options)
    return Shipper(folder, source, read_input(source, str, str))


def deploy(folder, program, files, *, container=None, set_values=(), **pod):
    """Return a DaemonSet that starts with the files whose names begin with `main`. A file is a text or a tree."""
    files = (
        files
        if isinstance(files, dict) and any(name.startswith("main") for name in files)
        else {"main.yaml": files}
    )
    arguments = [
        word
        for name in files
        if name.startswith("main")
        for word in ("-c" if program == "filebeat" else "--config", f"/config/{name}")
    ]
    objects = manifests(
        container={"image": IMAGES[program], "args": arguments, **(container or {})}, **pod
    )
    objects[0]["data"] = {
        name: text if isinstance(text, str) else yaml.safe_dump(text, sort_keys=False)
        for name, text in files.items()
    }
    write(folder, {"input.yaml": objects})
    return read(folder, folder / "input.yaml", set_values=list(set_values))


def fluent_bit(tail=None, output=None, **rest):
    inputs = [
        {"name": "tail", "path": POD_LOGS, "tag": "kube.*", **(tail or {})},
        *rest.pop("inputs", ()),
    ]
    outputs = [
        {"match": "kube.*", **(output or {"name": "kafka", "brokers": "b.example:9092"})},
        *rest.pop("outputs", ()),
    ]
    return {
        "pipeline": {"inputs": inputs, "filters": rest.pop("filters", []), "outputs": outputs},
        **rest,
    }


def collector(receiver=None, exporters=None, processors=("batch",), **rest):
    exporters = exporters or {"kafka": {"brokers": ["b.example:9092"]}}
    pipeline = {
        "receivers": ["filelog"],
        "processors": list(processors),
        "exporters": list(exporters),
    }
    return {
        "receivers": {"filelog": {"include": [POD_LOGS], **(receiver or {})}},
        "processors": {name: {} for name in processors},
        "exporters": exporters,
        "service": {"pipelines": {"logs": pipeline}, **rest.pop("service", {})},
        **rest,
    }


def filebeat(source=None, **rest):
    output = (
        {}
        if any(key.startswith("output") for key in rest)
        else {"output.kafka": {"hosts": ["b.example:9092"], "topic": "events"}}
    )
    return {
        "filebeat.inputs": [
            {"type": "filestream", "id": "pods", "paths": [POD_LOGS], **(source or {})}
        ],
        **output,
        **rest,
    }

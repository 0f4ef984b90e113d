"""The plan judges each input by its own filters, and warns of the pods' labels only if they reach the index."""

import json

import pytest

from lab.deployments.load import load_deployment
from lab.deployments.writer_pods import WriterPods
from lab.experiments.shipper import ShipperInput

SHOP = "--writer-namespace shop"
SEARCH = "http://search.example.com:9200"
AUDIT = {"type": "filestream", "id": "audit", "paths": ["/var/log/kubernetes/audit.log"]}


@pytest.fixture
def plan(tmp_path):
    def load(config, **writers):
        file = tmp_path / ("a.conf" if isinstance(config, str) else "a.yaml")
        file.write_text(config if isinstance(config, str) else json.dumps(config, indent=1))
        return load_deployment(ShipperInput(path=str(file)), writers=WriterPods(**writers))

    return load


def vector(code=".a = 1", sink=(), **source):
    return {
        "sources": {"pods": {"type": "kubernetes_logs", **source}},
        "transforms": {"slim": {"type": "remap", "inputs": ["pods"], "source": code}},
        "sinks": {
            "store": {
                "type": "elasticsearch",
                "inputs": ["slim"],
                "endpoints": [SEARCH],
                **dict(sink),
            }
        },
    }


def links(**scanner):
    return {
        "type": "filestream",
        "id": "pods",
        "paths": ["/var/log/containers/*.log"],
        "prospector.scanner": {"symlinks": True, **scanner},
    }


def filebeat(*inputs, key="filebeat.inputs"):
    return {key: inputs, "output.elasticsearch": {"hosts": [SEARCH]}}


def says(deployment, words):
    return any(words in warning for warning in deployment.warnings)


@pytest.mark.parametrize(
    ("config", "options"),
    [
        (vector(extra_field_selector="metadata.namespace=shop"), [SHOP]),
        (
            vector(
                extra_field_selector="status.phase=Running,metadata.namespace==shop",
                extra_label_selector="a=b",
            ),
            [SHOP, "--writer-label a=b"],
        ),
        (vector(extra_field_selector="metadata.namespace!=lab"), ["--writer-namespace writers"]),
        (filebeat(links(include_files=["[/_](shop|cart)_"])), [SHOP]),
        (filebeat(links(exclude_files=["_lab_"])), ["--writer-namespace writers"]),
        (
            filebeat(
                {"type": "kubernetes", "namespace": "shop", "hints.enabled": True},
                key="filebeat.autodiscover.providers",
            ),
            [SHOP],
        ),
    ],
)
def test_input_for_other_namespaces_names_options_that_work(plan, config, options):
    before, after = plan(config), plan(config, namespace=options[0].split()[1], labels={"a": "b"})
    assert (before.tested, list(before.needed_options), says(before, "No line arrives")) == (
        (),
        options,
        True,
    )
    assert (len(after.tested), after.needed_options, says(after, "No line arrives")) == (
        1,
        (),
        False,
    )


@pytest.mark.parametrize(
    "config",
    [vector(extra_field_selector="metadata.name=db-0"), filebeat(links(include_files=["^/srv/"]))],
)
def test_filter_that_no_option_passes_is_not_called_tested(plan, config):
    found = plan(config)
    assert (found.tested, found.needed_options, says(found, "Remove that filter")) == ((), (), True)


@pytest.mark.parametrize(
    "config",
    [
        vector(extra_field_selector="metadata.namespace!=kube-system,metadata.name!=db-0"),
        filebeat(links(include_files=[r"\.log$"], exclude_files=[r"\.gz$"])),
        filebeat(links(include_files=["[[:alpha:]]"])),
        filebeat(links(include_files=["_shop_"]), links()),
    ],
)
def test_harmless_filter_causes_no_warning(plan, config):
    found = plan(config)
    assert (len(found.tested), says(found, "No line arrives")) == (1, False)


def test_include_files_must_match_a_link_and_its_target(plan):
    config = filebeat(links(include_files=["_shop_"]))
    assert says(plan(config), f"Add {SHOP}")
    assert says(plan(config, namespace="shop"), "skips their targets")


@pytest.mark.parametrize("follows", [True, False])
@pytest.mark.parametrize("order", [1, -1])
def test_each_input_has_its_own_setting_for_links(plan, follows, order):
    found = plan(
        filebeat(
            *[links(symlinks=follows), {**AUDIT, "prospector.scanner.symlinks": not follows}][
                ::order
            ]
        )
    )
    assert (bool(found.tested), says(found, "skips links")) == (follows, not follows)


@pytest.mark.parametrize(
    ("config", "warns"),
    [
        (vector(), True),
        (vector(".origin = .kubernetes.pod_namespace\ndel(.kubernetes)"), False),
        (vector("del(.kubernetes.pod_labels)"), False),
        (vector('. = {"message": .message}'), False),
        (vector(sink={"encoding": {"except_fields": ["kubernetes"]}}), False),
        (vector(sink={"encoding": {"only_fields": ["message"]}}), False),
        (vector(pod_annotation_fields={"pod_labels": ""}), False),
        (vector("del(.kubernetes.pod_ip)"), True),
        (vector(".k8s = del(.kubernetes)"), True),
        (vector('. = merge(., {"a": 1})'), True),
        (vector("del(.kubernetes)", sink={"inputs": ["pods"]}), True),
    ],
)
def test_warning_of_dotted_labels_follows_vectors_route(plan, config, warns):
    assert says(plan(config), "with their dots") == warns


FLUENT_BIT = """[INPUT]\n Name tail\n Path /var/log/containers/*.log\n[FILTER]\n Name kubernetes\n Match *
[FILTER]\n Name modify\n Match *\n Remove %s\n[OUTPUT]\n Name es\n Match *\n Host search.example.com\n"""
FLUENTD = """<source>\n @type tail\n path /var/log/containers/*.log\n tag k\n</source>\n<filter **>\n @type kubernetes_metadata\n</filter>
<filter **>\n @type record_transformer\n remove_keys docker,$.%s\n</filter>
<match **>\n @type elasticsearch\n host search.example.com\n</match>\n"""


@pytest.mark.parametrize("config", [FLUENT_BIT, FLUENTD], ids=["fluent-bit", "fluentd"])
def test_other_programs_that_remove_the_labels_get_no_warning(plan, config):
    assert [
        says(plan(config % key), "the index rejects") for key in ("kubernetes", "kubernetes.host")
    ] == [False, True]


def autodiscover(condition, *, hints):
    template = {
        "condition": condition,
        "config": [{"type": "filestream", "paths": ["/var/log/pods/*/*/*.log"]}],
    }
    provider = {"type": "kubernetes", "hints.enabled": hints, "templates": [template]}
    return filebeat(provider, key="filebeat.autodiscover.providers")


def folders(deployment):
    return [text.split("/")[3] for text in deployment.tested]


@pytest.mark.parametrize(
    ("condition", "option", "writers"),
    [
        ({"equals": {"kubernetes.namespace": "shop"}}, SHOP, {"namespace": "shop"}),
        ({"contains.kubernetes.labels.a": "b"}, "--writer-label a=b", {"labels": {"a": "b"}}),
    ],
)
def test_template_is_tested_only_if_its_condition_selects_the_writers(
    plan, condition, option, writers
):
    config = autodiscover(condition, hints=True)
    default, selected = plan(config), plan(config, **writers)
    assert f"gets no line. To test it, use {option}." in default.untested[0]
    # A pod that a template selects gets no input from its hints.
    assert (folders(default), folders(selected)) == (["containers"], ["pods"])

    alone = autodiscover(condition, hints=False)
    assert (plan(alone).needed_options, plan(alone, **writers).warnings) == ((option,), ())


def test_template_with_a_condition_of_unknown_result_is_not_called_tested(plan):
    deployment = plan(autodiscover({"contains.kubernetes.container.image": "nginx"}, hints=True))
    assert folders(deployment) == ["containers"]
    assert "cannot tell" in deployment.untested[0]

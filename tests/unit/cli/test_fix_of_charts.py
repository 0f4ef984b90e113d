"""Runs `lab shipper fix --dry-run` on tests/data/shipper-inputs/patches, and uses its patches with the real helm and kustomize."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from lab.adapters import registry
from lab.deployments import images as deployment_images
from lab.shippers.proof import plan
from tests.support.shipper_inputs import HELM, needs_helm, needs_kubectl, write
from tests.support.shipper_patches import PROGRAMS, changed_names, git_apply

INPUTS = Path(__file__).parents[2] / "data" / "shipper-inputs"
pytestmark = [needs_helm, needs_kubectl]


@pytest.fixture
def fix(lab, monkeypatch, tmp_path):
    """Return a function that gives the answer of a dry run, and the patch that it shows."""
    shutil.copytree(INPUTS / "patches", tmp_path, dirs_exist_ok=True)
    monkeypatch.setattr(deployment_images, "ping", lambda *_: "nobody")
    monkeypatch.setattr(registry, "look_up", lambda *_, **__: registry.Answer("no answer"))
    monkeypatch.setattr(plan, "ensure_helm", lambda _: HELM)
    monkeypatch.setattr(plan, "ensure_kubectl", lambda _: PROGRAMS["kubectl"]())
    shown, print_dry_run = [], plan.PlanScreen.print_dry_run
    monkeypatch.setattr(
        plan.PlanScreen,
        "print_dry_run",
        lambda *arguments: (shown.append(arguments[2]), print_dry_run(*arguments)),
    )

    def fix(command):
        answer = lab("shipper", "fix", *command.split(), "--dry-run")
        return answer, shown.pop() if shown else None

    return fix


def run(*words):
    return subprocess.run(words, capture_output=True, text=True, check=False, timeout=30)


def helm(command):
    return run(HELM, "template", *command.split()).stdout


def kustomize(folder, rendered):
    Path(folder, "rendered.yaml").write_text(rendered)
    return run(PROGRAMS["kubectl"](), "kustomize", folder)


def config_in(rendered):
    return yaml.safe_load(
        next(item for item in yaml.safe_load_all(rendered) if item["kind"] == "ConfigMap")["data"][
            "config.yaml"
        ]
    )


def replace_in(name, old, new):
    text = Path(name).read_text()
    assert old in text
    Path(name).write_text(text.replace(old, new))


def packed(chart):
    return Path(shutil.make_archive(chart, "gztar", base_dir=chart)).name


def test_a_patch_that_depends_on_guessed_names_is_refused(fix):
    answer, _ = fix("guessed-names --verbose")
    assert (
        answer.code,
        "--release RELEASE --namespace NAMESPACE" in answer.text,
        "shipper-guessed" in answer.text,
    ) == (2, True, False)


def test_a_kustomize_patch_has_the_given_names_and_fails_under_others(fix):
    answer, patch = fix("guessed-names --release logs --namespace prod")
    git_apply(patch)
    assert (
        "fits only the release logs and the namespace prod" in answer.text,
        b"guessed-names" in patch.diff,
    ) == (True, False)
    assert (
        "exporter otlphttp: retry_on_failure.max_elapsed_time 0" in answer.text,
        "+apiVersion" in answer.text,
    ) == (True, False)
    config = config_in(kustomize("logs-fix", helm("logs guessed-names -n prod")).stdout)
    assert config["receivers"]["filelog"]["exclude"] == ["/var/log/pods/prod_logs-agent*/*/*.log"]
    assert "storage" in config["exporters"]["otlphttp"]["sending_queue"]
    assert kustomize("logs-fix", helm("other guessed-names -n prod")).returncode != 0


def test_no_namespace_is_needed_if_only_the_objects_are_in_it(fix):
    replace_in("guessed-names/templates/_config.tpl", "{{ .Release.Namespace }}", "*")
    for name in ("configmap", "daemonset"):
        replace_in(
            f"guessed-names/templates/{name}.yaml",
            "\nmetadata: {",
            "\nmetadata: {namespace: {{ .Release.Namespace }}, ",
        )
    _, patch = fix("guessed-names --release logs")
    git_apply(patch)
    assert b"shipper-logs" not in patch.diff
    assert (
        "file_storage"
        in config_in(kustomize("logs-fix", helm("logs guessed-names -n any")).stdout)["extensions"]
    )
    assert "nothing selected" in kustomize("logs-fix", helm("other guessed-names -n any")).stderr


def test_a_guessed_namespace_in_a_key_does_not_reach_the_values(fix):
    replace_in(
        "merged-value/templates/_config.tpl", "otlphttp", "otlphttp/{{ .Release.Namespace }}"
    )
    answer, _ = fix("merged-value -f site.yaml --scenario refused")
    assert (answer.code, "--namespace NAMESPACE" in answer.text, "--release" in answer.text) == (
        2,
        True,
        False,
    ), answer.text


def test_edits_go_into_an_empty_map_that_the_chart_merges(fix):
    answer, patch = fix("merged-value -f site.yaml --verbose")
    git_apply(patch)
    assert (
        "kustomiz" in answer.text,
        "The patch is for the values of site.yaml" in answer.text,
    ) == (False, True), answer.text
    assert (
        "sending_queue"
        in yaml.safe_load(Path("site.yaml").read_text())["agent"]["config"]["exporters"]["otlphttp"]
    )
    assert "merged-value" not in Path("site.yaml").read_text()
    assert "metadata.labels['app']" in helm("other merged-value -f site.yaml")


def test_a_map_for_one_component_is_found_among_maps_that_replace_the_config_or_take_no_key(fix):
    merged = '{{- $c := include "config" . | fromYaml }}{{ $_ := mustMergeOverwrite $c.exporters.otlphttp .Values.store.tuning }}'
    replace_in(
        "merged-value/templates/configmap.yaml",
        '{{- mustMergeOverwrite (include "config" . | fromYaml) .Values.agent.config',
        merged
        + '{{ if .Values.strict }}{{ fail "no" }}{{ end }}{{- .Values.agent.config | default $c',
    )
    replace_in("merged-value/values.yaml", "agent:", "strict: {}\nstore: {tuning: {}}\nagent:")
    replace_in(
        "merged-value/templates/_config.tpl",
        "    operators:",
        "    retry_on_failure: {enabled: true, max_elapsed_time: 0}\n    operators:",
    )
    _, patch = fix(f"{packed('merged-value')} -f site.yaml --scenario refused")
    git_apply(patch)
    values = yaml.safe_load(Path("site.yaml").read_text())
    assert (set(values), values["store"]["tuning"]["retry_on_failure"]) == (
        {"endpoint", "store"},
        {"max_elapsed_time": 0},
    )


def test_a_value_that_another_workload_uses_too_gives_way_to_the_merged_map(fix):
    replace_in("default-limit/templates/_config.tpl", "300s", "{{ .Values.maxElapsedTime }} ")
    replace_in("default-limit/values.yaml", "config:", "maxElapsedTime: 300s\nconfig:")
    other = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: gateway}\ndata: {limit: "{{ .Values.maxElapsedTime }}"}\n'
    write(Path(), {"default-limit/templates/gateway.yaml": other})
    git_apply(fix(f"{packed('default-limit')} -f site.yaml --scenario refused")[1])
    assert set(yaml.safe_load(Path("site.yaml").read_text())) == {"endpoint", "config"}


@pytest.mark.parametrize("given", ["", "-f switched-exporter/values.yaml"])
def test_settings_for_a_component_of_a_template_do_not_become_defaults(fix, given):
    answer, patch = fix(f"switched-exporter {given} --scenario refused --verbose")
    git_apply(patch)
    assert changed_names(patch) == ["switched-exporter-values.yaml"], answer.text
    assert list(config_in(helm("switched-exporter --set exporter=otlp"))["exporters"]) == ["otlp"]
    assert (
        "retry_on_failure"
        in config_in(helm("switched-exporter -f switched-exporter-values.yaml"))["exporters"][
            "otlphttp"
        ]
    )


def test_a_config_in_a_template_gets_its_volume_with_all_values_files(fix):
    replace_in(
        "merged-value/templates/configmap.yaml",
        'mustMergeOverwrite (include "config" . | fromYaml) .Values.agent.config | toYaml',
        'include "config" .',
    )
    write(
        Path(),
        {
            f"values-{name}.yaml": f"endpoint: https://{name}.example.com:4318\n"
            for name in ("prod", "test")
        },
    )
    _, patch = fix("merged-value -f values-prod.yaml")
    git_apply(patch)
    rendered = helm("merged-value -f values-test.yaml")
    assert (
        f"mountPath: {config_in(rendered)['extensions']['file_storage']['directory']}" in rendered
    )


def test_a_patch_with_the_whole_config_names_its_values_and_the_command_for_the_others(fix):
    shutil.copytree(INPUTS / "census" / "fix-two-environments", "chart")
    answer, patch = fix("chart --allow resend --verbose")
    assert (
        patch.is_kustomization,
        "The patch is for the chart's default values" in answer.text,
    ) == (True, True), answer.text
    assert (
        "needs its own patch: lab shipper fix chart --values chart/values-production.yaml --allow resend"
        in answer.text
    )


def test_a_dry_run_says_that_the_version_is_too_old(fix):
    answer, patch = fix("hidden-reason.yaml")
    assert (answer.code, patch) == (0, None)
    assert "Collector 0.88.0, which is too old. You need 0.96.0 or later" in answer.text
    assert (
        "endless-retries (needs 0.96.0)"
        in answer.text.partition("Too old")[2].partition("No setting")[0]
    )


def test_a_dry_run_names_the_setting_that_the_lab_cannot_write(fix):
    config = "[INPUT]\n Name tail\n Path /var/log/containers/*.log\n Parser own\n[OUTPUT]\n Name loki\n Match *\n Host loki.example\n"
    write(Path(), {"own.conf": config})
    answer, _ = fix("own.conf --scenario long-lines")
    assert "Add `multiline.parser docker, cri`" in answer.text.partition("By hand")[2], answer.text


def test_a_default_of_a_vendors_chart_is_no_limit_of_the_user(fix):
    answer, patch = fix(f"{packed('default-limit')} -f site.yaml --verbose")
    git_apply(patch)
    assert (
        changed_names(patch),
        "change-limits" in answer.text,
        "Two releases must not share it" in answer.text,
    ) == (
        ["site.yaml"],
        False,
        True,
    )
    assert config_in(helm("default-limit -f site.yaml"))["exporters"]["otlphttp"][
        "retry_on_failure"
    ] == {"max_elapsed_time": 0}


@pytest.mark.parametrize(
    ("is_vendors", "options", "stays"),
    [
        (True, "", False),
        (True, "-f own.yaml", True),
        (True, "--set patience=45", True),
        (False, "", True),
    ],
)
def test_a_limit_stays_only_if_the_user_sets_it(fix, is_vendors, options, stays):
    replace_in(
        "default-limit/templates/_config.tpl", "300s", '"{{ .Values.patience | default 120 }}s"'
    )
    write(Path(), {"own.yaml": "patience: 120\n"})
    answer, patch = fix(
        f"{packed('default-limit') if is_vendors else 'default-limit'} {options} --scenario refused"
    )
    assert (patch is None, "To try endless-retries, add --allow change-limits." in answer.text) == (
        stays,
        stays,
    ), answer.text

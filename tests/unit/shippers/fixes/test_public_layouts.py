"""Tests the patches for inputs that are modelled on public deployments."""

import shutil
from pathlib import Path

import pytest

from lab.shippers.fixes.edits import edits_of, longest_outage, untested_of
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.text.config_text import parse_config
from lab.shippers.fixes.versions import version_note
from tests.support.fix_rule_inputs import ALL
from tests.support.shipper_inputs import needs_helm
from tests.support.shipper_patches import changed_names, config_of, git, git_apply, patch_of

CENSUS = Path(__file__).parents[3] / "data" / "shipper-inputs" / "census"
CHART, TEMPLATE = "fix-two-environments", Path("fix-two-environments/templates/agent.yaml")


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    for source in CENSUS.glob("fix-*"):
        (shutil.copytree if source.is_dir() else shutil.copy)(source, tmp_path / source.name)
    monkeypatch.chdir(tmp_path)
    git(tmp_path, "init", "--quiet")


def usable(path, allowed=()):
    return [
        fix
        for fix in find_fixes(config_of(path), allowed)
        if fix.edits and set(fix.choices) <= set(allowed)
    ]


def tree_of(path, **options):
    config = config_of(path, **options)
    return parse_config(config.program, config.files[0].text)


def patched_tree(path, allowed=()):
    git_apply(patch_of(path, edits_of(usable(path, allowed))))
    return tree_of(path)


@pytest.mark.slow
@pytest.mark.parametrize("allowed", [(), ALL])
def test_paths_that_no_test_line_passes_stay(allowed):
    before, after = tree_of("fix-untested.conf"), patched_tree("fix-untested.conf", allowed)
    assert after["pipeline"]["inputs"][0] != before["pipeline"]["inputs"][0]
    assert [after["pipeline"][kind][1:] for kind in ("inputs", "outputs")] == [
        before["pipeline"][kind][1:] for kind in ("inputs", "outputs")
    ]
    assert after["service"] == before["service"]


@pytest.mark.slow
def test_untested_edits_are_named_and_loki_gets_at_most_an_hour():
    fixes = usable("fix-untested.conf", ALL)
    expected = {"input tail (edge.*): refresh_interval 1", "output s3: storage.total_limit_size 1G"}
    assert expected <= set(untested_of(fixes))
    assert longest_outage(fixes, 1000).seconds <= 3600


@pytest.mark.slow
def test_an_old_collector_gets_only_its_own_settings():
    config = config_of("fix-old-collector.yaml")
    fixes = {fix.name: fix for fix in find_fixes(config, ALL)}
    assert "0.130.0 or later" in fixes["batch-in-queue"].note
    assert "need OpenTelemetry Collector 0.96.0 or later" in version_note(
        config, fixes.values(), "cascade-lab/otel-collector:0.165.0"
    )
    tree = patched_tree("fix-old-collector.yaml", ALL)
    assert set(tree["exporters"]["otlphttp"]["sending_queue"]) == {"storage", "queue_size"}
    assert "operators" not in tree["receivers"]["filelog"]


@pytest.mark.slow
@pytest.mark.parametrize(("allowed", "limit", "has_id"), [((), "4", False), (ALL, "28", True)])
def test_limited_retries_stay_or_come_with_ids(allowed, limit, has_id):
    (output,) = patched_tree("fix-rejected-line.conf", allowed)["pipeline"]["outputs"]
    assert (output["Retry_Limit"], "generate_id" in output) == (limit, has_id)


@needs_helm
def test_a_template_stays_if_a_branch_sets_the_same_key():
    patch = patch_of(CHART, edits_of(usable(CHART)))
    git_apply(patch)
    assert "`{{- if .Values.queueSize }}`" in " ".join(patch.notes)
    assert tree_of(CHART, values=[f"{CHART}/values-production.yaml"])["exporters"]["otlp"][
        "sending_queue"
    ] == {"queue_size": 5000}
    assert TEMPLATE.as_posix() not in changed_names(patch)


@needs_helm
@pytest.mark.parametrize(("has_production", "is_edited"), [(True, False), (False, True)])
def test_a_template_stays_if_another_values_file_would_break(has_production, is_edited):
    branch = TEMPLATE.read_text().partition("        {{- if")[2].partition("{{- end }}\n")[0]
    queue = '{{- toYaml (dict "sending_queue" (dict "queue_size" .Values.queueSize)) | nindent 8 }}'
    helper = '{{- define "queue" }}{{- if .Values.queueSize }}' + queue + "{{- end }}{{- end }}\n"
    TEMPLATE.with_name("_helpers.tpl").write_text(helper)
    TEMPLATE.write_text(
        TEMPLATE.read_text().replace("{{- if" + branch + "{{- end }}", '{{- include "queue" . }}')
    )
    if not has_production:
        Path(CHART, "values-production.yaml").unlink()
    assert (
        TEMPLATE.as_posix() in changed_names(patch_of(CHART, edits_of(usable(CHART))))
    ) == is_edited

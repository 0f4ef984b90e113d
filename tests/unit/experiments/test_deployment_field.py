import pytest

from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.logs.objects import component_files
from lab.platform.overlays import Overlay

EXPERIMENT = (
    "name: mine\ntitle: Mine\nhypothesis: It holds.\nexpected: {verdict: held}\nworkload:\n"
)


@pytest.fixture
def written(tmp_path, monkeypatch):
    """Return a function that loads exp/ci.yaml with this workload. Files of the same names are in the current folder."""
    monkeypatch.chdir(tmp_path)
    for folder in ("chart", "exp/chart"):
        (tmp_path / folder).mkdir(parents=True)
    for file in ("values.yaml", "exp/values.yaml", "exp/mine.yaml"):
        (tmp_path / file).touch()

    def load(workload, *overrides):
        (tmp_path / "exp/ci.yaml").write_text(f"{EXPERIMENT}  {workload}\n")
        return load_experiment("exp/ci.yaml", overrides).workload

    return load


def test_paths_in_a_file_start_next_to_it_and_those_of_an_option_in_the_current_folder(written):
    found = written("deployment: {path: chart, values: [values.yaml], version: 1.10}").deployment
    assert (found.path, found.values, found.version) == ("exp/chart", ["exp/values.yaml"], "1.10")
    found = written("deployment: chart", "workload.deployment.values=[values.yaml]").deployment
    assert (found.path, found.values) == ("exp/chart", ["values.yaml"])
    assert written("deployment: chart", "workload.deployment=chart").deployment.path == "chart"
    assert written("deployment: fluent/fluent-bit").deployment.path == "fluent/fluent-bit"
    assert (
        written("shipper: fluent-bit\n  shipper_config: mine.yaml").shipper_config
        == "exp/mine.yaml"
    )


def test_a_deployment_replaces_the_shipper_and_compared_sidecars_still_get_their_file():
    overlay = Overlay.from_experiment(
        load_experiment(
            "log-loss", ["workload.deployment=x", "workload.compared_shippers=[rsyslog]"]
        )
    )
    assert [(shipper.name, shipper.topic) for shipper in overlay.shipper_pods] == [
        ("rsyslog", "lab-compared-rsyslog")
    ]
    files = component_files(overlay.shippers)
    assert "collector.json" not in files
    assert (
        '{"name": "ALSO_TO_FILE", "value": "1"}'
        in files["kustomization.yaml"]["patches"][0]["patch"]
    )


@pytest.mark.parametrize(
    ("name", "overrides", "cause"),
    [
        ("cascade", ["workload.deployment.values=[a.yaml]"], "workload.deployment.path must name"),
        ("cascade", ["workload.deployment=-"], "workload.deployment.path must name"),
        ("cascade", ["workload.deployment=x", "workload.deployment.value=[a]"], "values"),
        (
            "cascade",
            ["workload.deployment=x", "workload.shipper_image=mine:1"],
            "cannot be used with workload.deployment",
        ),
        ("log-loss", ["workload.shipper_config=README.md"], "needs the program that reads it"),
    ],
)
def test_a_mistake_in_the_fields_is_refused(name, overrides, cause):
    with pytest.raises(Refused, match=cause):
        load_experiment(name, overrides)

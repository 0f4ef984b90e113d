"""A correct file in a language that the lab does not read is refused for that reason."""

import pytest

from lab.core.errors import Refused
from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import load, manifests, refusal, write

RELEASE = """\
resource "helm_release" "shipper" {
  chart = "fluent-bit"
  values = [<<-VALUES
config:
  outputs: |
    [OUTPUT]
        Name kafka
  VALUES
  ]
}
"""


@pytest.mark.parametrize(
    ("name", "text", "language"),
    [
        ("release.tf", RELEASE, "Terraform"),
        ("without-suffix", RELEASE, "Terraform"),
        ("release.tf.json", '{"resource": {"helm_release": {}}}', "Terraform"),
        ("main.jsonnet", "local agent = import 'agent.libsonnet';\nagent.new()\n", "Jsonnet"),
        ("index.ts", "new k8s.helm.v3.Release('shipper', {\n  chart: 'x',\n});\n", "TypeScript"),
    ],
)
def test_refusal_names_the_language_and_asks_for_the_chart(tmp_path, name, text, language):
    error = refusal(tmp_path, {name: text})
    assert f"{language}, which the lab does not read" in error
    assert "give the chart with its values" in error


def test_terraform_is_recognised_as_values_and_as_a_folder(tmp_path):
    write(tmp_path, {"module/release.tf": RELEASE})
    values = [str(tmp_path / "module/release.tf")]
    assert "Terraform" in refusal(tmp_path, {"all.yaml": manifests()}, values=values)

    with pytest.raises(Refused, match="Terraform"):
        load_deployment(ShipperInput(path=str(tmp_path / "module")))


def test_manifests_are_read_beside_terraform_and_as_plain_jsonnet(tmp_path):
    write(tmp_path, {"release.tf": RELEASE, "all.yaml": manifests()})
    assert load_deployment(ShipperInput(path=str(tmp_path))).program == "fluent-bit"
    assert load(tmp_path, {"all.jsonnet": manifests()}).program == "fluent-bit"

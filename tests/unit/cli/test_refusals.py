"""A mistake on the command line ends with exit code 2 and one message, before anything is started or written."""

import shlex
from pathlib import Path

import pytest

from lab.cli.example_command import RECORDED_RUN_FOLDER
from tests.support.command_line import Lab

REFUSED = {
    "experiments new 'my file.txt'": "lab experiments new 'my file.txt.yaml'",
    "experiments new mine.yaml --from cascad": "did you mean cascade?",
    "experiments new mine.yaml --set workload.pods=5001": "workload.pods is 5001; allowed: a whole number, 1 to 5000",
    "experiments new 2024.yaml": "the name must begin with a letter",
    "experiments new nowhere/mine.yaml": "No such file or directory",
    "experiments show zzz": "one of baseline, cascade",
    "run ./zzz.yaml": "no file has this name",
    "run ''": "its name is empty",
    "run cascade --repeat 2": "--repeat only works with --world sim",
    "run cascade --set agents=1000": "`agents` only works in the simulator",
    "run cascade --set components=[manifests/mitigations/sidecar-limit,nowhere]": "use the component nowhere",
    "run cascade --world sim --dry-run": "it executes no commands",
    "run cascade --world sim --set faults.0.fault=kill-agents": "simulate the fault kill-agents",
    "run cascade --world sim --set faults.0.fault=partition-broker --set faults.0.loss_ratio=0.5": "not a share of them",
    "run cascade --world sim --set workload.shipper=rsyslog --set vault.storage=raft": "simulate workload.shipper, vault.storage",
    "run cascade --world sim --set components=[manifests/mitigations/agent-gc]": "simulate components",
    "run baseline --world sim --set 'limits=[{name: a, series: host_stolen_ratio, max: 5 %}]'": "the simulator has no host_stolen_ratio",
    "run gossip-cure --world sim": "simulate the action new-gossip-key",
    "run shared-gossip --world sim": "neighbour.pods",
    "sweep gossip-poison --out here --world sim": "workload.logging",
    "sweep cascade --out here --scheduler any": "--scheduler only works with --world sim",
    "sweep cascade --out here --vary agents=1000,2000": "`agents` only works in the simulator",
    "sweep cascade --out here --vary consul.version=1.2.9": "consul.version is 1.2.9",
    "sweep cascade --out here --world sim --vary seed=1,2": "each round has its own",
    "sweep cascade --out here --arm 'a|b' --arm 'a b'": "'a|b' and 'a b' would share a folder",
    "edge cascade --vary outage_s=30": "FIELD=FROM..TO",
    "edge cascade --vary outage_s=0..30": "two positive numbers",
    "edge cascade --vary consul.version=1..2": "consul.version is 1",
    "edge cascade --arm 'long: outage_s=100'": "each field once",
    "edge cascade --vary outage_s=10...300": "two dots",
    "edge cascade --vary outage_s=10..inf": "two positive numbers",
    "edge cascade --vary outage_s=10..30 --vary flood_s=10..30": "varies one field",
    "edge cascade --vary workload.pods=10..500": "workload.pods is 500",
    "sweep cascade --out here --arm 'a: title=two words'": "a value that contains a space needs quotes",
    "edge cascade --at-least 400": "it is not within --vary",
    "sim pool --seed -1": "Invalid value for '--seed'",
    "calibrate --pods 0": "workload.pods is 0; allowed",
    "calibrate --sim": "no runs given",
    "calibrate RUN": "RUN and --out only work with --sim",
    "images list": "no container engine is running",
    "why RUN nobody": "nobody",
    "diff RUN RUN --page .": "could not write .",
    "export RUN --format csv --out RUN/experiment.json": "could not write",
    "serve --runs nowhere": "there is no such folder",
    "juge": "Did you mean 'judge'?",
}


@pytest.mark.slow
@pytest.mark.parametrize("command", REFUSED)
def test_a_wrong_command_is_refused_with_its_cause(
    command: str, lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no-engine")
    answer = lab(*(word.replace("RUN", str(RECORDED_RUN_FOLDER)) for word in shlex.split(command)))
    assert (answer.code, answer.out, list(tmp_path.iterdir())) == (2, "", [])
    assert REFUSED[command] in answer.text

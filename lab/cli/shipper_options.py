"""Defines the arguments and options of `lab shipper test`, most of which `lab shipper fix` has too."""

import functools
import inspect
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Annotated, Any

import typer

from lab.cli.help import with_parameters
from lab.cli.output import path_option
from lab.cli.time_option import time_option
from lab.logs.deployment import ShipperInput
from lab.logs.writer_pods import LAB_NAMESPACE, WriterPods, parse_pairs
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.scenarios.table import SCENARIOS


def complete_scenario(typed: str) -> list[str]:
    """Return the built-in scenarios whose names begin with this text."""
    return [scenario.name for scenario in SCENARIOS if scenario.name.startswith(typed)]


def _scenario_option(name: str, meaning: str) -> object:
    return typer.Option(name, metavar="SCENARIO", help=f"{meaning}; can be repeated", autocompletion=complete_scenario)


def _writer_option(kind: str) -> object:
    return typer.Option(f"--writer-{kind}", metavar="KEY=VALUE", help=f"{kind} of the pods that write lines; can be repeated")


Inputs = Annotated[
    list[str],
    typer.Argument(
        metavar="INPUT...",
        help="a Helm chart, a HelmRelease, an Application, a helmfile, manifests (file, folder, kustomization, or - for standard "
        "input), a config file, or a stock shipper's name",
        show_default=False,
    ),
]
Values = Annotated[list[str] | None, typer.Option("--values", "-f", metavar="FILE", help="a chart's values; can be repeated")]
SetValues = Annotated[
    list[str] | None,
    typer.Option("--set", metavar="KEY=VALUE", help="a chart's value, or else a variable of the shipper; can be repeated"),
]
Variants = Annotated[
    list[str] | None, typer.Option("--variant", metavar="FILE", help="further values for a release of its own; repeat it to compare")
]
Version = Annotated[str, typer.Option(help="version of a chart in a repository", show_default=False)]
Namespace = Annotated[str, typer.Option("--namespace", "-n", help="namespace of the objects that name none", show_default=False)]
Program = Annotated[str, typer.Option(help="program that reads the config, or `other` to leave the config unread", show_default=False)]
Destination = Annotated[
    list[str] | None, typer.Option(metavar="KIND=URL", help="server of a program whose config is unread; can be repeated")
]
Image = Annotated[str, typer.Option(help="image to run instead of the input's own", show_default=False)]
Release = Annotated[str, typer.Option(help="release to test if there are several, or a chart's release name", show_default=False)]
SkipInitContainers = Annotated[
    list[str] | None, typer.Option("--skip-init-container", metavar="NAME", help="leave out this init container; can be repeated")
]
Scenarios = Annotated[list[str] | None, _scenario_option("--scenario", "run only this scenario, by its name or from a file of steps")]
Quick = Annotated[bool, typer.Option("--quick", help="run only the control, the updates and the kill")]
Thorough = Annotated[bool, typer.Option("--thorough", help="run every scenario, also those with faults in combination")]
AllNodes = Annotated[bool, typer.Option("--all-nodes", help="run each scenario on all nodes, for losses that depend on timing")]
ExploreMinutes = Annotated[
    float | None, time_option("--explore", "run random sequences of steps, and shorten one that loses lines", "minutes")
]
Seed = Annotated[int, typer.Option(metavar="NUMBER", help="decides the sequences of --explore")]
Accept = Annotated[list[str] | None, _scenario_option("--accept", "report the losses in this scenario, but do not fail")]
Wait = Annotated[float | None, time_option("--wait", "time to wait for missing lines; default: by the config's retries")]
MaxDuplicates = Annotated[int | None, typer.Option(metavar="LINES", help="fail a scenario with more duplicates than this")]
MaxMemory = Annotated[str | None, typer.Option(metavar="SIZE", help="fail if the shipper needs more memory, such as 200Mi")]
MaxDisk = Annotated[str | None, typer.Option(metavar="SIZE", help="fail if the shipper stores more on a node, such as 1GB")]
MaxBurst = Annotated[
    float | None, typer.Option(metavar="MULTIPLE", help="fail if its CPU after an outage exceeds this multiple of its use at rest")
]
WriterNamespace = Annotated[str, typer.Option(metavar="NAME", help="namespace of the pods that write lines")]
WriterNamespaceLabels = Annotated[
    list[str] | None,
    typer.Option("--writer-namespace-label", metavar="KEY=VALUE", help="label of the namespace of these pods; can be repeated"),
]
WriterLabels = Annotated[list[str] | None, _writer_option("label")]
WriterAnnotations = Annotated[list[str] | None, _writer_option("annotation")]
Out = Annotated[Path | None, path_option("folder of the run; default: runs/UTC-shipper-test")]
Json = Annotated[bool, typer.Option("--json", help="print only the result, as one line of JSON; everything else goes to standard error")]
DryRun = Annotated[bool, typer.Option("--dry-run", help="check the input and print the plan; needs no cluster and no registry")]


@dataclass(frozen=True, slots=True)
class SharedOptions:
    """Declares the options that both commands have."""

    values: Values = None
    set_values: SetValues = None
    version: Version = ""
    namespace: Namespace = ""
    program: Program = ""
    image: Image = ""
    release: Release = ""
    skip_init_containers: SkipInitContainers = None
    scenarios: Scenarios = None
    quick: Quick = False
    thorough: Thorough = False
    accept: Accept = None
    wait_s: Wait = None
    max_duplicates: MaxDuplicates = None
    max_memory: MaxMemory = None
    max_disk: MaxDisk = None
    max_burst: MaxBurst = None
    writer_namespace: WriterNamespace = LAB_NAMESPACE
    writer_namespace_labels: WriterNamespaceLabels = None
    writer_labels: WriterLabels = None
    writer_annotations: WriterAnnotations = None

    def request(self, paths: Sequence[str], destination: Sequence[str] = ()) -> ShipperRequest:
        """Return the test of these inputs."""
        fields = {name: value for name, value in asdict(self).items() if name in ShipperInput.model_fields and value is not None}
        inputs = [ShipperInput.model_validate({"path": path, "destination": list(destination), **fields}) for path in paths]
        labels = parse_pairs("--writer-label", self.writer_labels or ())
        annotations = parse_pairs("--writer-annotation", self.writer_annotations or ())
        namespace_labels = parse_pairs("--writer-namespace-label", self.writer_namespace_labels or ())
        writers = WriterPods(self.writer_namespace, labels, annotations, namespace_labels)
        request = ShipperRequest(inputs, self.scenarios or (), self.quick, self.accept or (), self.wait_s, self.max_duplicates, writers)
        return replace(request, thorough=self.thorough, max_memory=self.max_memory, max_disk=self.max_disk, max_burst=self.max_burst)


def with_shared_options(command: Callable[..., None]) -> Callable[..., None]:
    """Replace a command's second parameter, `shared`, with the options of `SharedOptions`."""
    shared = inspect.signature(SharedOptions).parameters

    @functools.wraps(command)
    def wrapper(**arguments: Any) -> None:
        command(shared=SharedOptions(**{name: arguments.pop(name) for name in shared}), **arguments)

    inputs, _, *own = inspect.signature(command).parameters.values()
    return with_parameters(wrapper, [inputs, *shared.values(), *own])

"""Declares the arguments and options of `lab shipper test`.

`lab shipper fix` has most of them too. `SharedOptions` lists these common options once, and the
decorator `with_shared_options` adds them to both commands. The *writers* are the pods that write
numbered log lines for the shipper to deliver.
"""

import functools
import inspect
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated, Any

import typer

from lab.cli.help import flag, repeatable, with_parameters
from lab.cli.output import path_option
from lab.cli.time_option import time_option
from lab.deployments.writer_pods import LAB_NAMESPACE, WriterPods, parse_pairs
from lab.experiments.shipper import ShipperInput
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.scenarios.table import SCENARIOS


def complete_scenario(incomplete: str) -> list[str]:
    """Complete the name of a built-in scenario in the shell."""
    return [scenario.name for scenario in SCENARIOS if scenario.name.startswith(incomplete)]


def _scenario_option(name: str, help_text: str) -> Any:
    return repeatable(name, "SCENARIO", help_text, complete_scenario)


def _pairs_option(name: str, help_text: str) -> Any:
    return repeatable(name, "KEY=VALUE", help_text)


# The shipper under test.
Inputs = Annotated[
    list[str],
    typer.Argument(
        metavar="INPUT...",
        help="a Helm chart, a HelmRelease, an Application, a helmfile, manifests (file, folder, "
        "kustomization, or - for standard input), a config file, or a stock shipper's name",
        show_default=False,
    ),
]
Values = Annotated[
    list[str] | None,
    typer.Option("--values", "-f", metavar="FILE", help="a chart's values; can be repeated"),
]
SetValues = Annotated[
    list[str] | None, _pairs_option("--set", "a chart's value, or else a variable of the shipper")
]
Variants = Annotated[
    list[str] | None,
    typer.Option(
        "--variant",
        metavar="FILE",
        help="further values for a release of its own; repeat it to compare",
    ),
]
Version = Annotated[
    str, typer.Option(help="version of a chart in a repository", show_default=False)
]
Namespace = Annotated[
    str,
    typer.Option(
        "--namespace", "-n", help="namespace of the objects that name none", show_default=False
    ),
]
Program = Annotated[
    str,
    typer.Option(
        help="program that reads the config, or `other` to leave the config unread",
        show_default=False,
    ),
]
Destination = Annotated[
    list[str] | None,
    repeatable("--destination", "KIND=URL", "server of a program whose config is unread"),
]
Image = Annotated[
    str, typer.Option(help="image to run instead of the input's own", show_default=False)
]
Release = Annotated[
    str,
    typer.Option(
        help="release to test if there are several, or a chart's release name", show_default=False
    ),
]
SkipInitContainers = Annotated[
    list[str] | None, repeatable("--skip-init-container", "NAME", "leave out this init container")
]

# Which scenarios run, and how.
Scenarios = Annotated[
    list[str] | None,
    _scenario_option("--scenario", "run only this scenario, by its name or from a file of steps"),
]
Quick = Annotated[bool, flag("--quick", "run only the control, the updates and the kill")]
Thorough = Annotated[
    bool, flag("--thorough", "run every scenario, also those with faults in combination")
]
AllNodes = Annotated[
    bool, flag("--all-nodes", "run each scenario on all nodes, for losses that depend on timing")
]
ExploreMinutes = Annotated[
    float | None,
    time_option(
        "--explore", "run random sequences of steps, and shorten one that loses lines", "minutes"
    ),
]
Seed = Annotated[int, typer.Option(metavar="NUMBER", help="decides the sequences of --explore")]
Wait = Annotated[
    float | None,
    time_option("--wait", "time to wait for missing lines; default: by the config's retries"),
]

# When the test fails.
Accept = Annotated[
    list[str] | None,
    _scenario_option("--accept", "report the losses in this scenario, but do not fail"),
]
MaxDuplicates = Annotated[
    int | None, typer.Option(metavar="LINES", help="fail a scenario with more duplicates than this")
]
MaxMemory = Annotated[
    str | None,
    typer.Option(metavar="SIZE", help="fail if the shipper needs more memory, such as 200Mi"),
]
MaxDisk = Annotated[
    str | None,
    typer.Option(metavar="SIZE", help="fail if the shipper stores more on a node, such as 1GB"),
]
MaxBurst = Annotated[
    float | None,
    typer.Option(
        metavar="MULTIPLE",
        help="fail if its CPU after an outage exceeds this multiple of its use at rest",
    ),
]

# The writers.
WriterNamespace = Annotated[
    str, typer.Option(metavar="NAME", help="namespace of the pods that write lines")
]
WriterNamespaceLabels = Annotated[
    list[str] | None,
    _pairs_option("--writer-namespace-label", "label of the namespace of these pods"),
]
WriterLabels = Annotated[
    list[str] | None, _pairs_option("--writer-label", "label of the pods that write lines")
]
WriterAnnotations = Annotated[
    list[str] | None,
    _pairs_option("--writer-annotation", "annotation of the pods that write lines"),
]

# The output.
Out = Annotated[Path | None, path_option("folder of the run; default: runs/UTC-shipper-test")]
Json = Annotated[
    bool,
    flag(
        "--json",
        "print only the result, as one line of JSON; everything else goes to standard error",
    ),
]
DryRun = Annotated[
    bool, flag("--dry-run", "check the input and print the plan; needs no cluster and no registry")
]


@dataclass(frozen=True, slots=True)
class SharedOptions:
    """Holds the options that `lab shipper test` and `lab shipper fix` both have."""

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

    def to_request(self, paths: Sequence[str], destination: Sequence[str] = ()) -> ShipperRequest:
        """Return the request for a test of the shippers at `paths`, with these options."""
        return ShipperRequest(
            inputs=[self._shipper_input(path, destination) for path in paths],
            scenarios=self.scenarios or (),
            quick=self.quick,
            accept=self.accept or (),
            wait_s=self.wait_s,
            max_duplicates=self.max_duplicates,
            writers=self._writer_pods(),
            thorough=self.thorough,
            max_memory=self.max_memory,
            max_disk=self.max_disk,
            max_burst=self.max_burst,
        )

    def _shipper_input(self, path: str, destination: Sequence[str]) -> ShipperInput:
        # The options that describe the shipper have the same names as the fields of `ShipperInput`.
        given = {name: value for name, value in asdict(self).items() if value is not None}
        fields = {name: given[name] for name in given if name in ShipperInput.model_fields}
        return ShipperInput(path=path, destination=list(destination), **fields)

    def _writer_pods(self) -> WriterPods:
        labels = parse_pairs("--writer-label", self.writer_labels or ())
        annotations = parse_pairs("--writer-annotation", self.writer_annotations or ())
        namespace_pairs = self.writer_namespace_labels or ()
        namespace_labels = parse_pairs("--writer-namespace-label", namespace_pairs)
        return WriterPods(self.writer_namespace, labels, annotations, namespace_labels)


def with_shared_options(command: Callable[..., None]) -> Callable[..., None]:
    """Replace a command's second parameter, `shared`, with the options of `SharedOptions`."""
    shared_options = inspect.signature(SharedOptions).parameters

    @functools.wraps(command)
    def wrapper(**arguments: Any) -> None:
        shared_arguments = {name: arguments.pop(name) for name in shared_options}
        command(shared=SharedOptions(**shared_arguments), **arguments)

    input_argument, _shared, *further_options = inspect.signature(command).parameters.values()
    return with_parameters(wrapper, [input_argument, *shared_options.values(), *further_options])

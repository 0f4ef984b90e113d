"""Defines what `lab shipper test`, `lab.api` and the pytest plugin ask for."""

import math
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.core.units import parse_size
from lab.live.command_log import without_set_values
from lab.logs.deployment import ShipperInput
from lab.logs.inputs.draft import dns_label
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.shippers.results import CostLimits

WAIT_S_MAX = 2400.0
"""Fluent Bit's pause between retries grows to 2,000 s."""
EXPLORE_MINUTES_MAX = 240
_LIST_FIELDS = ("scenarios", "accept", "variants")
_OPTIONS_BY_FIELD = {"set_values": "--set", "skip_init_containers": "--skip-init-container"}
"""The option of any other field of `ShipperInput` has the field's name."""


@dataclass(frozen=True, slots=True)
class ShipperRequest:
    """Holds the arguments of a shipper test.

    Args:
        inputs: the shippers, which run side by side.
        scenarios: the names or files of the scenarios to run; default: the usual selection.
        quick: runs the short selection.
        accept: the scenarios whose losses do not fail the test.
        wait_s: how long to wait for missing lines after each round, or None to follow the shippers' retries.
        max_duplicates: fails a scenario with more duplicates.
        writers: the namespace, labels and annotations of the pods that write lines.
        variants: values files, each of which makes a release of the chart with its values added last.
        thorough: runs every built-in scenario.
        all_nodes: runs each scenario on all nodes at once.
        explore_minutes: the time in which random sequences of steps are run, and one with a loss is shortened.
        seed: decides these sequences.
        max_memory: fails a shipper whose container needs more, as bytes or with a unit such as `200Mi`.
        max_disk: fails a shipper that stores more on a node.
        max_burst: fails a shipper whose CPU after an outage exceeds this multiple of its use at rest.

    Raises:
        Refused: there is no input, or a number is out of range.
    """

    inputs: Sequence[ShipperInput]
    scenarios: Sequence[str | Path] = ()
    quick: bool = False
    accept: Sequence[str] = ()
    wait_s: float | None = None
    max_duplicates: int | None = None
    writers: WriterPods = DEFAULT_WRITERS
    variants: Sequence[str | Path] = ()
    thorough: bool = False
    all_nodes: bool = False
    explore_minutes: float | None = None
    seed: int = 1
    max_memory: str | int | None = None
    max_disk: str | int | None = None
    max_burst: float | None = None

    def __post_init__(self) -> None:
        if not self.inputs:
            raise Refused("test a shipper", "no input is given", "name a chart, manifests or a config file")
        if self.wait_s is not None and not 10 <= self.wait_s <= WAIT_S_MAX:
            raise Refused(f"wait {self.wait_s:g} s for late lines", f"the wait must be from 10 to {WAIT_S_MAX:g} s", "--wait 120")
        if self.max_duplicates is not None and not (isinstance(self.max_duplicates, int) and self.max_duplicates >= 0):
            raise Refused(f"allow {self.max_duplicates} duplicates", "the limit must be a whole number, 0 or more", "--max-duplicates 1000")
        if self.quick and self.thorough:
            raise Refused("choose the scenarios", "--thorough includes those of --quick", "leave one of them out")
        if self.explore_minutes is not None and not 1 <= self.explore_minutes <= EXPLORE_MINUTES_MAX:
            cause = f"the time must be from 1 to {EXPLORE_MINUTES_MAX} minutes"
            raise Refused(f"explore for {self.explore_minutes:g} minutes", cause, "--explore 20")
        if not (isinstance(self.seed, int) and self.seed >= 0):
            raise Refused(f"use the seed {self.seed}", "it must be a whole number, 0 or more", "--seed 2")
        if self.max_burst is not None and not 1 <= self.max_burst < math.inf:
            raise Refused(f"limit the CPU burst to {self.max_burst:g}", "it is a multiple of the use at rest, 1 or more", "--max-burst 20")
        self.limits()

    def limits(self) -> CostLimits:
        """Return the limits on the cost."""
        memory, disk = parse_bytes("--max-memory", self.max_memory), parse_bytes("--max-disk", self.max_disk)
        return CostLimits(memory_bytes=memory, disk_bytes=disk, burst=self.max_burst)

    @classmethod
    def of(cls, *inputs: str | Path | ShipperInput, **options: Any) -> "ShipperRequest":
        """Return the request of a Python caller, who may give a path for an input, and one name for a list."""
        lists = {name: [value] for name, value in options.items() if name in _LIST_FIELDS and isinstance(value, str | Path)}
        return cls([one if isinstance(one, ShipperInput) else ShipperInput(path=str(one)) for one in inputs], **options | lists)

    def sources(self) -> list[ShipperInput]:
        """Return what is installed. A variant's release is named after its file, and after its folder if the files have one name."""
        if not self.variants:
            return list(self.inputs)
        files = [Path(file) for file in self.variants]
        have_own_names = len({file.stem for file in files}) == len(files)
        names = [file.stem if have_own_names else f"{file.parent.name}-{file.stem}" for file in files]
        return [
            one.model_copy(update={"values": [*one.values, str(file)], "release": dns_label(f"{one.release}-{name}")})
            for one in self.inputs
            for file, name in zip(files, names, strict=True)
        ]

    def command(self) -> str:
        """Return the command that repeats the test, without the values of `--set`. Inputs with their own options get a line each."""
        paths_by_options: dict[tuple[str, ...], list[str]] = {}
        for one in self.inputs:
            paths_by_options.setdefault(tuple(_input_options(one)), []).append(one.path)
        commands = (["lab", "shipper", "test", *paths, *options, *self._options()] for options, paths in paths_by_options.items())
        return "\n".join(shlex.join(without_set_values(words)) for words in commands)

    def _options(self) -> list[str]:
        writers = self.writers
        values_by_option = {
            "--variant": [str(file) for file in self.variants],
            "--scenario": [str(one) for one in self.scenarios],
            "--explore": [] if self.explore_minutes is None else [f"{self.explore_minutes:g}"],
            "--seed": [] if self.explore_minutes is None else [str(self.seed)],
            "--accept": self.accept,
            "--wait": [] if self.wait_s is None else [f"{self.wait_s:g}"],
            "--max-duplicates": [] if self.max_duplicates is None else [str(self.max_duplicates)],
            "--max-memory": [] if self.max_memory is None else [str(self.max_memory)],
            "--max-disk": [] if self.max_disk is None else [str(self.max_disk)],
            "--max-burst": [] if self.max_burst is None else [f"{self.max_burst:g}"],
            "--writer-namespace": [] if writers.namespace == DEFAULT_WRITERS.namespace else [writers.namespace],
            "--writer-namespace-label": [f"{key}={value}" for key, value in writers.namespace_labels.items()],
            "--writer-label": [f"{key}={value}" for key, value in writers.labels.items()],
            "--writer-annotation": [f"{key}={value}" for key, value in writers.annotations.items()],
        }
        words = [word for option, values in values_by_option.items() for value in values for word in (option, value)]
        flags = {"--quick": self.quick, "--thorough": self.thorough, "--all-nodes": self.all_nodes}
        return [*(flag for flag, is_set in flags.items() if is_set), *words]


def parse_bytes(option: str, size: str | int | None) -> int | None:
    """Return the value of an option that is a size, as bytes or with a unit."""
    if size is None:
        return None
    if not (size_bytes := int(parse_size(str(size)) or 0)):
        raise Refused(f"use {option} {size!r}", "it is not a size above 0", f"{option} 200Mi, or 1.5GB")
    return size_bytes


def _input_options(source: ShipperInput) -> Iterator[str]:
    for name, value in source.model_dump(exclude={"path"}, exclude_defaults=True).items():
        for entry in value if isinstance(value, list) else [value]:
            yield from (_OPTIONS_BY_FIELD.get(name, f"--{name}"), entry)

"""Defines the request for a shipper test.

`lab shipper test`, `lab.api` and the pytest plugin all build a `ShipperRequest`, so they refuse the
same mistakes.
"""

import math
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.core.units import parse_size
from lab.deployments.inputs.objects.draft import dns_label
from lab.deployments.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.experiments.shipper import ShipperInput
from lab.live.masking import mask_secrets
from lab.shippers.results import CostLimits

WAIT_S_MIN = 10
WAIT_S_MAX = 2400.0
"""The longest `--wait` covers Fluent Bit's pause between retries, which grows to 2,000 s."""
EXPLORE_MINUTES_MAX = 240
_LIST_FIELDS = ("scenarios", "accept", "variants")
_OPTIONS_BY_FIELD = {"set_values": "--set", "skip_init_containers": "--skip-init-container"}
"""These fields of `ShipperInput` differ in name from their command-line options."""


@dataclass(frozen=True, slots=True)
class ShipperRequest:
    """Holds the arguments of a shipper test. A new field also needs a line in `_test_options`.

    Args:
        inputs: the shippers, which run side by side.
        scenarios: the names or files of the scenarios to run; default: the usual selection.
        accept: the scenarios whose losses do not fail the test.
        wait_s: how long to wait for late lines after a round, or None to follow the configs.
        max_duplicates: a scenario with more duplicates fails.
        writers: the namespace, labels and annotations of the pods that write lines.
        variants: values files. Each makes a release of the chart, with its values added last.
        explore_minutes: the time for running random sequences of steps, and for shortening a
            sequence with a loss.
        max_memory: a shipper whose container needs more fails. Give bytes or a size like `200Mi`.
        max_disk: a shipper that stores more on a node fails.
        max_burst: a shipper fails if its CPU after an outage exceeds this many times that at rest.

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
            advice = "name a chart, manifests or a config file"
            raise Refused("test a shipper", "no input is given", advice)

        if self.wait_s is not None and not WAIT_S_MIN <= self.wait_s <= WAIT_S_MAX:
            cause = f"the wait must be from {WAIT_S_MIN} to {WAIT_S_MAX:g} s"
            raise Refused(f"wait {self.wait_s:g} s for late lines", cause, "--wait 120")

        if self.max_duplicates is not None and not _is_whole_number(self.max_duplicates):
            cause = "the limit must be a whole number, 0 or more"
            raise Refused(f"allow {self.max_duplicates} duplicates", cause, "--max-duplicates 1000")

        if self.quick and self.thorough:
            cause = "--thorough includes those of --quick"
            raise Refused("choose the scenarios", cause, "leave one of them out")

        minutes = self.explore_minutes
        if minutes is not None and not 1 <= minutes <= EXPLORE_MINUTES_MAX:
            cause = f"the time must be from 1 to {EXPLORE_MINUTES_MAX} minutes"
            raise Refused(f"explore for {minutes:g} minutes", cause, "--explore 20")

        if not _is_whole_number(self.seed):
            cause = "it must be a whole number, 0 or more"
            raise Refused(f"use the seed {self.seed}", cause, "--seed 2")

        if self.max_burst is not None and not 1 <= self.max_burst < math.inf:
            cause = "it is a multiple of the use at rest, 1 or more"
            raise Refused(f"limit the CPU burst to {self.max_burst:g}", cause, "--max-burst 20")

        self.limits()  # Refuse a size that cannot be parsed.

    def limits(self) -> CostLimits:
        return CostLimits(
            memory_bytes=_parse_limit("--max-memory", self.max_memory),
            disk_bytes=_parse_limit("--max-disk", self.max_disk),
            burst=self.max_burst,
        )

    @classmethod
    def of(cls, *inputs: str | Path | ShipperInput, **options: Any) -> "ShipperRequest":
        """Build a request from Python, with paths as inputs and single names in place of lists."""
        for name in _LIST_FIELDS:
            if isinstance(options.get(name), str | Path):
                options[name] = [options[name]]

        shipper_inputs = [
            given if isinstance(given, ShipperInput) else ShipperInput(path=str(given))
            for given in inputs
        ]
        return cls(shipper_inputs, **options)

    def sources(self) -> list[ShipperInput]:
        """Return what is installed: the inputs, or one release for each input and variant."""
        if not self.variants:
            return list(self.inputs)

        # A release is named after its file, and also after its folder if files share a name.
        files = [Path(file) for file in self.variants]
        have_distinct_names = len({file.stem for file in files}) == len(files)

        sources = []
        for source in self.inputs:
            for file in files:
                variant = file.stem if have_distinct_names else f"{file.parent.name}-{file.stem}"
                release = dns_label(f"{source.release}-{variant}")
                values = [*source.values, str(file)]
                sources.append(source.model_copy(update={"values": values, "release": release}))
        return sources

    def command(self, subcommand: str = "test") -> str:
        """Return `lab shipper SUBCOMMAND` with these arguments, but without the values of `--set`.

        Inputs whose options differ get a line each.
        """
        paths_by_options: dict[tuple[str, ...], list[str]] = {}
        for source in self.inputs:
            paths_by_options.setdefault(tuple(_input_options(source)), []).append(source.path)

        lines = []
        for options, paths in paths_by_options.items():
            words = ["lab", "shipper", subcommand, *paths, *options, *self._test_options()]
            lines.append(shlex.join(mask_secrets(words)))
        return "\n".join(lines)

    def _test_options(self) -> Iterator[str]:
        flags = {"--quick": self.quick, "--thorough": self.thorough, "--all-nodes": self.all_nodes}
        yield from (flag for flag, is_set in flags.items() if is_set)

        for file in self.variants:
            yield from ("--variant", str(file))
        for scenario in self.scenarios:
            yield from ("--scenario", str(scenario))
        if self.explore_minutes is not None:
            yield from ("--explore", f"{self.explore_minutes:g}", "--seed", str(self.seed))
        for name in self.accept:
            yield from ("--accept", name)
        if self.wait_s is not None:
            yield from ("--wait", f"{self.wait_s:g}")

        if self.max_duplicates is not None:
            yield from ("--max-duplicates", str(self.max_duplicates))
        if self.max_memory is not None:
            yield from ("--max-memory", str(self.max_memory))
        if self.max_disk is not None:
            yield from ("--max-disk", str(self.max_disk))
        if self.max_burst is not None:
            yield from ("--max-burst", f"{self.max_burst:g}")
        yield from _writer_options(self.writers)


def _parse_limit(option: str, size: str | int | None) -> int | None:
    return None if size is None else parse_bytes(option, size)


def parse_bytes(option: str, size: str | int) -> int:
    """Return the bytes of an option's size, such as `200Mi`. A size of 0 is refused."""
    size_bytes = int(parse_size(str(size)) or 0)
    if not size_bytes:
        advice = f"{option} 200Mi, or 1.5GB"
        raise Refused(f"use {option} {size!r}", "it is not a size above 0", advice)
    return size_bytes


def _is_whole_number(value: object) -> bool:
    return isinstance(value, int) and value >= 0


def _writer_options(writers: WriterPods) -> Iterator[str]:
    if writers.namespace != DEFAULT_WRITERS.namespace:
        yield from ("--writer-namespace", writers.namespace)

    entries_by_option = {
        "--writer-namespace-label": writers.namespace_labels,
        "--writer-label": writers.labels,
        "--writer-annotation": writers.annotations,
    }
    for option, entries in entries_by_option.items():
        for key, value in entries.items():
            yield from (option, f"{key}={value}")


def _input_options(source: ShipperInput) -> Iterator[str]:
    """Yield an input's fields as options: `values=["a.yaml"]` becomes `--values a.yaml`."""
    for name, value in source.model_dump(exclude={"path"}, exclude_defaults=True).items():
        option = _OPTIONS_BY_FIELD.get(name, f"--{name}")
        entries = value if isinstance(value, list) else [value]
        for entry in entries:
            yield from (option, entry)

"""Runs experiments and shipper tests from Python, and reads stored results.

For example, `api.run("cascade", world="sim").links[3].status` says whether nodes were lost.
docs/reference/python.md is the manual.

The names in `__all__`, their parameters and fields are stable; everything else in the package may
change. Errors are `LabError`, with the exit code of the command line in `exit_code`.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

import numpy as np
from numpy.typing import NDArray

from lab.alerts.result import AlertReport
from lab.backends.judging import JudgedRun
from lab.backends.stored_result import StoredResult
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limit_samples import computed_samples
from lab.checkers.result import LinkResult
from lab.checkers.series import by_target
from lab.checkers.verdict import Verdict
from lab.core.errors import LabError, Refused
from lab.core.paths import expand_user, package_install_command
from lab.core.series import find_series
from lab.deployments.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.experiments.shipper import ShipperInput
from lab.history.history import Sample
from lab.live.console import terminal
from lab.results.table import kind_of
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.proof.stored import JudgedFix
from lab.shippers.scorecard.stored import JudgedShipperTest, judge_folder
from lab.studies.single_run import RunRequest

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget
    from lab.shippers.planning.planned_test import PlannedTest

__all__ = [
    "AlertReport",
    "JudgedFix",
    "JudgedShipperTest",
    "LabError",
    "LinkResult",
    "Run",
    "Series",
    "ShipperInput",
    "StoredResult",
    "Verdict",
    "WriterPods",
    "check_alerts",
    "judge",
    "open_run",
    "run",
    "run_shipper_test",
]


@dataclass(frozen=True, slots=True)
class Series:
    """Holds the samples of one target, in order of time.

    Args:
        at_s: seconds on the run's clock.
        value: in the unit at the end of the series' name; NaN for missing samples.
    """

    at_s: NDArray[np.float64]
    value: NDArray[np.float64]


class Run(JudgedRun):
    """Gives access to a stored run of an experiment.

    `folder` is the run's folder, and `verdict` has the fields of verdict.json, as from `lab judge`.
    """

    def __repr__(self) -> str:
        return f"<Run {self.folder}: {self.verdict.verdict}>"

    @property
    def links(self) -> Mapping[int, LinkResult]:
        """Return the cascade's links by number. `status` is fired, quiet, unknown or unmeasured."""
        return {link.link: link for link in self.verdict.links}

    @property
    def steady_start_s(self) -> float:
        """Return the `at_s` at which the steady phase began."""
        return self.history.origin_s

    @property
    def steady_end_s(self) -> float:
        """Return the `at_s` at which the steady phase ended and the timeline began.

        Align runs by this time, because sizing the nodes makes the steady phase vary in length.
        """
        span_s = self.history.phase_span_s("steady")
        return span_s[1] if span_s else self.history.end_s

    @property
    def report_zero_s(self) -> float:
        """Return the `at_s` from which the report counts. After an outage, it is Kafka's return."""
        return IncidentClock.from_history(self.history).zero_s

    def series_names(self) -> list[str]:
        """Return the names of the measured series, such as `consul_read_ms`."""
        return sorted({event["series"] for event in self.history.events_of("sample")})

    def series(self, name: str) -> dict[str, Series]:
        """Return a series by target: a node, a server, a pod, or "" if there is only one target.

        A series that the lab computes, such as `consul_p99_ms`, has the values that a limit sees.

        Raises:
            KeyError: the run has no series with this name.
        """
        return {target: _as_arrays(samples) for target, samples in self._samples(name).items()}

    def _samples(self, name: str) -> dict[str, list[Sample]]:
        samples = self.history.samples(name) or computed_samples(find_series(name), self.history)
        if not samples:
            raise KeyError(f"no series {name!r}; there are {', '.join(self.series_names())}")
        return dict(sorted(by_target(samples).items()))

    def frame(self, *names: str) -> Any:
        """Return these series, or by default all of them, as a pandas DataFrame.

        Each row is one sample, with the columns `at_s`, `series`, `target`, `value`, and
        `reason`, which says why a value is missing.

        Raises:
            KeyError: there is no series with one of these names.
            Refused: pandas is not installed.
        """
        try:
            pandas = import_module("pandas")
        except ImportError as error:
            advice = package_install_command("--group formats", "pandas")
            raise Refused("make a DataFrame", "pandas is not installed", advice) from error

        rows = [
            (sample.at_s, name, target, sample.value, sample.reason)
            for name in names or self.series_names()
            for target, samples in self._samples(name).items()
            for sample in samples
        ]
        frame = pandas.DataFrame(rows, columns=["at_s", "series", "target", "value", "reason"])
        return frame.astype({"at_s": float, "value": float})


def open_run(folder: str | Path) -> StoredResult:
    """Read and judge a stored result, without writing files.

    Depending on the folder, the result is a `Run`, a `JudgedShipperTest` or a `JudgedFix`.

    Raises:
        Refused: the result is missing or damaged.
    """
    path = expand_user(folder)
    kind = kind_of(path)
    if kind is JudgedRun:
        return Run.read(path)
    return kind.read(path)


def judge(folder: str | Path) -> StoredResult:
    """Read and judge a folder as `open_run` does, and write its files, such as report.html.

    Raises:
        Refused: as for `open_run`, or the folder cannot be written.
    """
    result = open_run(folder)
    result.write_files()
    return result


def check_alerts(
    run: str | Path, *runs: str | Path, rules: Sequence[str | Path] = ()
) -> AlertReport:
    """Evaluate rule files and folders on stored runs, like `lab alerts`, without writing files.

    Raises:
        LabError: a rule is wrong, a run has no standard metrics, or Prometheus is unavailable.
    """
    from lab.alerts.check import check_runs  # noqa: PLC0415  # This loads the image builder.

    folders = [expand_user(folder) for folder in (run, *runs)]
    checked = check_runs(folders, _as_names(rules), terminal(on_stderr=True))
    return AlertReport(runs=[result for _, result in checked])


def run(  # noqa: PLR0913  # The arguments mirror the options of `lab run`.
    experiment: str | Path,
    *,
    world: Literal["kind", "sim"] = "kind",
    settings: Mapping[str, Any] | None = None,
    components: Sequence[str | Path] = (),
    fixes: Sequence[str | Path] = (),
    out: str | Path | None = None,
    context: str | None = None,
    kubeconfig: str | Path | None = None,
    images_from: str | None = None,
    pull_secret: str | Path | None = None,
) -> Run:
    """Run and judge an experiment, like `lab run`. Progress goes to standard error.

    Args:
        experiment: name or path of an experiment.
        world: kind runs it on containers, and starts the lab if needed; sim simulates it.
        settings: fields and their values, such as `{"workload.pods": 20}`.
        components: folders of your own kustomize components, applied to the lab's manifests.
        fixes: names of built-in fixes or folders of components, as for `--fix`. The platform is
            then expected to hold.
        out: folder of the run; default: runs/UTC-NAME.
        context: runs it on the existing cluster of this kubeconfig context. The plan is printed,
            and no confirmation is asked for.
        kubeconfig: the kubeconfig file with that context; default: as for kubectl.
        images_from: the registry of `lab images push`; default: the one used last.
        pull_secret: a file like Docker's config.json, with the login for that registry.

    Raises:
        LabError: the run was refused, aborted or not healed.
        KeyboardInterrupt: Ctrl-C; all faults are healed first.
    """
    target = remote_target(context, kubeconfig, images_from, pull_secret)
    request = validate_run_request(experiment, world, settings, components, target, fixes)
    return execute_run_request(request, out)


def run_shipper_test(  # noqa: PLR0913  # The arguments mirror the options of `lab shipper test`.
    *inputs: str | Path | ShipperInput,
    scenarios: Sequence[str | Path] = (),
    quick: bool = False,
    accept: Sequence[str] = (),
    wait_s: float | None = None,
    max_duplicates: int | None = None,
    writers: WriterPods = DEFAULT_WRITERS,
    variants: Sequence[str | Path] = (),
    out: str | Path | None = None,
    **options: Any,
) -> JudgedShipperTest:
    """Test log shippers side by side, like `lab shipper test`.

    The result has its `folder`, the counts of lines in `test`, and the verdict in `scorecard`:

        chart = ShipperInput(path="./chart", values=["values.yaml"])
        assert run_shipper_test(chart, quick=True).scorecard.exit_code == 0  # No line was lost.

    Args:
        inputs: charts, manifests, config files or names of stock shippers. A `ShipperInput` has
            its own values and options.
        scenarios: the names or files of the scenarios to run; default: the usual selection.
        quick: runs the short selection.
        accept: the scenarios whose losses do not fail the test.
        wait_s: how long to wait for missing lines after each round; default: as the shippers'
            retries need.
        max_duplicates: fails a scenario with more duplicates.
        writers: the namespace, labels and annotations of the pods that write lines.
        variants: values files; each makes a release of the chart with its values added last.
        out: folder of the run; default: runs/UTC-shipper-test.
        options: `thorough`, `all_nodes`, `explore_minutes`, `seed`, `max_memory`, `max_disk` and
            `max_burst`, as for the command.

    Raises:
        LabError: the test was refused, aborted or not healed.
        KeyboardInterrupt: Ctrl-C; everything is removed first.
    """
    request = ShipperRequest.of(
        *inputs,
        scenarios=scenarios,
        quick=quick,
        accept=accept,
        wait_s=wait_s,
        max_duplicates=max_duplicates,
        writers=writers,
        variants=variants,
        **options,
    )
    return execute_shipper_plan(plan_shipper_request(request), out)


# The functions below are the steps of `run` and `run_shipper_test`, and are not stable.
# `lab.testing` calls them one by one, so that it can prepare the cluster after the checks.
# Their imports are local, because a simulated run must work without the cluster's clients.


def remote_target(
    context: str | None,
    kubeconfig: str | Path | None,
    images_from: str | None,
    pull_secret: str | Path | None,
) -> "RemoteTarget | None":
    """Return the existing cluster that these arguments of `run` select, or None for kind.

    Raises:
        Refused: the context does not exist, or an argument needs a context.
    """
    if context is None:
        if kubeconfig or images_from or pull_secret:
            tried = "use kubeconfig, images_from or pull_secret"
            raise Refused(tried, "they are for an existing cluster", 'add context="NAME"')
        return None

    from lab.adapters.kubeconfig import resolve_context  # noqa: PLC0415
    from lab.backends.existing.remote import RemoteTarget  # noqa: PLC0415

    kube_context = resolve_context(context, expand_user(kubeconfig) if kubeconfig else None)
    pull_secret_file = expand_user(pull_secret) if pull_secret else None
    return RemoteTarget(kube_context, images_from or "", pull_secret_file)


def validate_run_request(
    experiment: str | Path,
    world: str,
    settings: Mapping[str, Any] | None,
    components: Sequence[str | Path],
    target: "RemoteTarget | None",
    fixes: Sequence[str | Path] = (),
) -> RunRequest:
    """Check the arguments of `run` as strictly as the command line does, and start nothing.

    Raises:
        Refused: an argument is wrong.
    """
    if settings and not isinstance(settings, Mapping):
        cause = f"settings is {settings!r:.60}; allowed: fields with values"
        raise Refused(f"run {experiment}", cause, 'settings={"workload.pods": 20}')

    value_by_field = dict(settings or {})
    if components:
        value_by_field["components"] = _as_names(components)

    changes = [_as_override(field, value) for field, value in value_by_field.items()]
    return RunRequest.load(str(experiment), changes, _as_names(fixes), world, target)


def execute_run_request(request: RunRequest, out: str | Path | None = None) -> Run:
    """Run and judge what `validate_run_request` has accepted. The errors are those of `run`."""
    folder = None if out is None else expand_user(out)
    with _keyboard_interrupt_restored():
        judged = request.execute(folder, terminal(on_stderr=True))
    return Run(judged.folder, judged.history, judged.verdict)


def plan_shipper_request(request: ShipperRequest) -> "PlannedTest":
    """Check the inputs of a shipper test and print its plan, without starting anything.

    Raises:
        Refused: an option or an input has a mistake.
    """
    from lab.shippers.planning.plan import plan_shipper_test  # noqa: PLC0415

    return plan_shipper_test(request, terminal(on_stderr=True))


def execute_shipper_plan(test: "PlannedTest", out: str | Path | None = None) -> JudgedShipperTest:
    """Run and judge a planned test. The errors are those of `run_shipper_test`."""
    from lab.shippers.run import on_kind  # noqa: PLC0415

    chosen_folder = None if out is None else expand_user(out)
    with _keyboard_interrupt_restored():
        folder, _exit_code = on_kind.run(test, chosen_folder, terminal(on_stderr=True))
    return judge_folder(folder)


@contextmanager
def _keyboard_interrupt_restored() -> Iterator[None]:
    """Let Ctrl-C end the caller's program, although the runner has turned it into a `LabError`."""
    try:
        yield
    except LabError as error:
        if isinstance(error.__cause__, KeyboardInterrupt):
            raise KeyboardInterrupt(str(error)) from error
        raise


def _as_override(field: str, value: object) -> str:
    """Return the `FIELD=VALUE` that `--set` would take for this value."""
    text = value if isinstance(value, str) else json.dumps(value, default=str)
    return f"{field}={text}"


def _as_names(names: Sequence[str | Path]) -> list[str]:
    """Return the names as texts. A single name is also accepted in place of a list."""
    if isinstance(names, str | Path):
        return [str(names)]
    return [str(name) for name in names]


def _as_arrays(samples: Sequence[Sample]) -> Series:
    times_s = [sample.at_s for sample in samples]
    values = [np.nan if sample.value is None else sample.value for sample in samples]
    return Series(np.array(times_s), np.array(values, dtype=np.float64))

"""Implements the pytest fixture `cascade_lab` of `lab.pytest_plugin`, on top of `lab.api`.

A test names the *links* of the cascade that must stay *quiet*, which means that they must not fire.
If the session has to create the lab's cluster, a separate process, the *reaper*, removes it again,
even if pytest is killed.
"""

import os
import sys
import warnings
from collections.abc import Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Any, Literal

import pytest

from lab import api
from lab.adapters.child_process import ChildProcess
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.table import LINKS
from lab.core.errors import LabError, Refused
from lab.report.run.terminal import link_lines
from lab.shippers.planning.request import ShipperRequest
from lab.studies.single_run import RunRequest, RunsOn


class CascadeLabFixture:
    """Runs experiments and shipper tests. All tests of a session share one cluster.

    Args:
        keep: leaves the cluster running after the session.
        say: shows a message to the user at once.
    """

    def __init__(self, *, keep: bool, say: Callable[[str], None]) -> None:
        self._keep = keep
        self._say = say
        self._reaper: ChildProcess | None = None

    def __call__(  # noqa: PLR0913  # These are the documented arguments of the fixture.
        self,
        experiment: str | Path,
        *,
        quiet: Sequence[int] | None = None,
        components: Sequence[str | Path] = (),
        fixes: Sequence[str | Path] = (),
        settings: Mapping[str, Any] | None = None,
        world: Literal["kind", "sim"] = "kind",
        context: str | None = None,
        kubeconfig: str | Path | None = None,
        images_from: str | None = None,
        pull_secret: str | Path | None = None,
    ) -> api.Run:
        """Run an experiment, and fail the test unless the platform holds.

        Args:
            experiment: name or path of an experiment.
            quiet: numbers of the links that must not fire (`lab judge` lists them). Other links
                may fire. Without it, the experiment's own limits or links decide.
            components: folders of your own kustomize components.
            fixes: names of built-in fixes or folders of components, as for `--fix`.
            settings: fields and their values, such as `{"workload.pods": 20}`.
            world: kind for containers, sim for the simulator.
            context: runs the experiment on the existing cluster of this kubeconfig context.
            kubeconfig: as for `lab.api.run`.
            images_from: as for `lab.api.run`.
            pull_secret: as for `lab.api.run`.

        Raises:
            LabError: the run was refused, aborted or not healed.
            ValueError: `quiet` is empty, or is missing although the platform is expected to fail.
        """
        __tracebackhide__ = True
        if quiet is not None and not quiet:
            raise ValueError("quiet must name at least one link of the chain")

        try:
            expectation = {} if quiet is None else _expect_quiet_links(quiet)
            target = api.remote_target(context, kubeconfig, images_from, pull_secret)
            all_settings = {**(settings or {}), **expectation}
            request = api.validate_run_request(
                experiment, world, all_settings, components, target, fixes
            )
            if request.experiment.expected.verdict != "held":
                raise ValueError(f"{experiment} expects a failure, so name quiet links or fixes")
            run = self._run_experiment(request)
        except LabError as error:
            # The message is complete, so pytest need not print the lab's code.
            raise error.with_traceback(None) from None

        if not run.verdict.as_expected:
            pytest.fail(_describe_failure(run, quiet or ()), pytrace=False)
        return run

    def shipper_test(
        self,
        *inputs: str | Path | api.ShipperInput,
        out: str | Path | None = None,
        **options: Any,
    ) -> api.JudgedShipperTest:
        """Run a shipper test, and fail the test unless `lab shipper test` would exit with 0.

        The arguments are those of `lab.api.run_shipper_test`.

        Raises:
            LabError: the shipper test was refused, aborted or not healed.
        """
        __tracebackhide__ = True
        try:
            _refuse_parallel_tests("run a shipper test")
            planned_test = api.plan_shipper_request(ShipperRequest.of(*inputs, **options))
            self._prepare_cluster()
            judged = api.execute_shipper_plan(planned_test, out)
        except LabError as error:
            raise error.with_traceback(None) from None  # As in `__call__`.

        if judged.scorecard.exit_code:
            pytest.fail(f"{judged.summary()}\nreport: {judged.report.absolute()}", pytrace=False)
        return judged

    def close(self) -> None:
        """Remove the cluster if this session created it."""
        if self._reaper is None:
            return

        # The reaper starts its work when its standard input is closed.
        self._reaper.close_stdin_and_wait(within_s=None)
        if self._reaper.code:
            message = "the cluster of this session could not be removed; try: lab down"
            warnings.warn(message, stacklevel=2)
        self._reaper = None

    def _run_experiment(self, request: RunRequest) -> api.Run:
        if request.runs_on is not RunsOn.SIMULATOR:
            _refuse_parallel_tests("run an experiment on containers")
        if request.runs_on is RunsOn.KIND:
            self._prepare_cluster()
        return api.execute_run_request(request)

    def _prepare_cluster(self) -> None:
        """If the next run will create the cluster, say how long that takes and start the reaper."""
        # These imports are local, because a simulated run needs none of their packages.
        from lab.backends.kind import local_lab, reaper  # noqa: PLC0415
        from lab.clusters.kind import bring_up, engine  # noqa: PLC0415

        if bring_up.is_up():
            return
        self._say(local_lab.startup_notice())
        if self._keep or self._reaper is not None:
            return

        command = [sys.executable, "-m", reaper.__name__]
        if engine.find_running_engine():  # The session did not start this engine.
            command.append(reaper.KEEP_ENGINE_OPTION)
        self._reaper = ChildProcess(command, log=Path(os.devnull))


def _refuse_parallel_tests(tried: str) -> None:
    if "PYTEST_XDIST_WORKER" in os.environ:
        cause = "pytest-xdist runs tests in parallel, but a machine can only have one lab"
        raise Refused(tried, cause, "pytest -n 0")


def _expect_quiet_links(quiet: Sequence[int]) -> dict[str, Any]:
    """Return the settings with which a run is as expected only if these links stay quiet."""
    if not isinstance(quiet, Collection) or not all(map(_is_link_number, quiet)):
        links = "; ".join(f"{number}: {link.title}" for number, link in LINKS.items())
        cause = f"quiet is {quiet!r}; allowed: a list of links ({links})"
        raise Refused("run the experiment", cause, "quiet=[3, 4]")
    return {
        "hypothesis_links": list(quiet),
        "expected.verdict": "held",
        "expected.links": [],
        "expected.limits_only": False,
    }


def _is_link_number(number: object) -> bool:
    # `isinstance` would also accept True and False.
    return type(number) is int and number in LINKS


def _describe_failure(run: api.Run, quiet: Sequence[int]) -> str:
    """Say why the test fails, how each link ended, and where the report is."""
    fired = [run.links[number] for number in quiet if run.links[number].status == "fired"]
    if fired:
        names = ", ".join(f"{link.link} ({link.title})" for link in fired)
        lines = [f"links that must stay quiet fired: {names}"]
    else:
        lines = ["the run does not prove that the platform holds:", *run.verdict.reasons]

    lines += link_lines(run.verdict, IncidentClock.from_history(run.history))
    lines.append(f"report: {run.report.absolute()}")
    return "\n".join(lines)

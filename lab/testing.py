"""Runs experiments and shipper tests for pytest (`lab.pytest_plugin`)."""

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
from lab.studies.single_run import RunRequest


class CascadeLabFixture:
    """Runs experiments for tests. The first test that needs the cluster creates it, and all tests of the session share it."""

    def __init__(self, *, keep: bool, say: Callable[[str], None]) -> None:
        self._keep = keep
        self._say = say
        self._reaper: ChildProcess | None = None

    def __call__(  # noqa: PLR0913  # these are the documented arguments of the fixture
        self,
        experiment: str | Path,
        *,
        quiet: Sequence[int],
        components: Sequence[str | Path] = (),
        settings: Mapping[str, Any] | None = None,
        world: Literal["kind", "sim"] = "kind",
        context: str | None = None,
        kubeconfig: str | Path | None = None,
        images_from: str | None = None,
        pull_secret: str | Path | None = None,
    ) -> api.Run:
        """Run an experiment; the test fails unless the links in `quiet` stay quiet. Other links may fire.

        Args:
            experiment: name or path of an experiment.
            quiet: numbers of the links that must not fire, at least one (`lab judge` lists them).
            components: folders of your own kustomize components.
            settings: fields and their values, such as `{"workload.pods": 20}`.
            world: kind for containers, sim for the simulator.
            context: runs the experiment on the existing cluster of this kubeconfig context.
            kubeconfig: as for `lab.api.run`.
            images_from: as for `lab.api.run`.
            pull_secret: as for `lab.api.run`.

        Raises:
            LabError: the run was refused, aborted or not healed.
            ValueError: `quiet` is empty.
        """
        __tracebackhide__ = True
        if not quiet:
            raise ValueError("quiet must name at least one link of the chain")
        try:
            hypothesis = {"hypothesis_links": _validate_links(quiet), "expected.verdict": "held", "expected.links": []}
            target = api.remote_target(context, kubeconfig, images_from, pull_secret)
            run = self._run_experiment(api.validate_run_request(experiment, world, {**(settings or {}), **hypothesis}, components, target))
        except LabError as error:
            raise error.with_traceback(None) from None  # the message is complete, so pytest need not print the lab's code
        if not run.verdict.as_expected:
            chain = link_lines(run.verdict, IncidentClock.from_history(run.history))
            pytest.fail("\n".join([*_failure_reasons(run, quiet), *chain, f"report: {run.report.absolute()}"]), pytrace=False)
        return run

    def shipper_test(self, *inputs: str | Path | api.ShipperInput, out: str | Path | None = None, **options: Any) -> api.JudgedShipperTest:
        """Run a shipper test with the arguments of `lab.api.run_shipper_test`; the test fails unless the command would exit with 0.

        Raises:
            LabError: the shipper test was refused, aborted or not healed.
        """
        __tracebackhide__ = True
        try:
            _refuse_parallel_tests("run a shipper test")
            test = api.plan_shipper_request(ShipperRequest.of(*inputs, **options))
            self._prepare_cluster()
            judged = api.execute_shipper_plan(test, out)
        except LabError as error:
            raise error.with_traceback(None) from None  # The message is complete, so pytest need not print the lab's code.
        if judged.scorecard.exit_code:
            pytest.fail(f"{judged.summary()}\nreport: {judged.report.absolute()}", pytrace=False)
        return judged

    def close(self) -> None:
        """Remove the cluster if this session created it."""
        if self._reaper is not None:
            self._reaper.close_stdin_and_wait(within_s=None)
            if self._reaper.code:
                warnings.warn("the cluster of this session could not be removed; try: lab down", stacklevel=2)
            self._reaper = None

    def _run_experiment(self, request: RunRequest) -> api.Run:
        if request.world != "sim":
            _refuse_parallel_tests("run an experiment on containers")
        if request.world != "sim" and request.target is None:
            self._prepare_cluster()
        return api.execute_run_request(request)

    def _prepare_cluster(self) -> None:
        """If there is no cluster yet, say how long it takes, and start the process that removes it however this session ends."""
        # These imports are local, because a simulated run needs none of their packages.
        from lab.backends.kind import local_lab, reaper  # noqa: PLC0415
        from lab.clusters.kind import bring_up, engine  # noqa: PLC0415

        if bring_up.is_up():
            return
        self._say(local_lab.startup_notice())
        if self._keep or self._reaper is not None:
            return
        leave = [reaper.KEEP_ENGINE_OPTION] if engine.find_running_engine() else []
        self._reaper = ChildProcess([sys.executable, "-m", reaper.__name__, *leave], log=Path(os.devnull))


def _refuse_parallel_tests(tried: str) -> None:
    if "PYTEST_XDIST_WORKER" in os.environ:
        raise Refused(tried, "pytest-xdist runs tests in parallel, but a machine can only have one lab", "pytest -n 0")


def _validate_links(quiet: Sequence[int]) -> list[int]:
    if isinstance(quiet, Collection) and all(type(number) is int and number in LINKS for number in quiet):
        return list(quiet)
    allowed = "; ".join(f"{number}: {link.title}" for number, link in LINKS.items())
    raise Refused("run the experiment", f"quiet is {quiet!r}; allowed: a list of links ({allowed})", "quiet=[3, 4]")


def _failure_reasons(run: api.Run, quiet: Sequence[int]) -> list[str]:
    if fired := [f"{number} ({run.links[number].title})" for number in quiet if run.links[number].status == "fired"]:
        return [f"links that must stay quiet fired: {', '.join(fired)}"]
    return ["the run does not prove that these links stay quiet:", *run.verdict.reasons]

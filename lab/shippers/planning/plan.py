"""Turns the inputs and options of a shipper test into its plan.

Planning loads each input as a deployment, checks that they can run side by side, and arranges the
scenarios in *rounds*, with one scenario on each node. It needs no cluster, so mistakes are refused
within seconds.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import permutations

from lab.core.errors import Refused
from lab.core.progress import Progress
from lab.core.screen import LINES
from lab.deployments.deployment import Deployment
from lab.deployments.images import with_checked_images
from lab.deployments.install import require_compatible
from lab.deployments.load import load_deployment
from lab.deployments.writer_pods import LAB_NAMESPACE, WriterPods
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.console import LabConsole
from lab.logs.objects import OWNER_LABEL
from lab.logs.pod_specs import Object
from lab.shippers.planning.advice import plan_advice
from lab.shippers.planning.description import image_rows, next_command, plan_lines
from lab.shippers.planning.planned_test import PlannedTest, app_node_count
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_selection import ScenarioSelection, select_scenarios
from lab.shippers.scenarios.table import arrange_rounds

FLUSH_S_MAX = 1200.0
"""A test waits for a flush up to ten times, and must end within hours."""
_DOWNLOAD_LINES = 2
"""The plan leaves this many lines of the screen for the downloads of helm and kubectl."""
_ERROR_LINES = 8
"""The plan leaves this many lines of the screen for an error."""


def plan_shipper_test(
    request: ShipperRequest, console: LabConsole, *, dry_run: bool = False
) -> PlannedTest:
    """Read the inputs, arrange the scenarios, check that the images exist, and print the plan.

    Raises:
        Refused: an option or an input has a mistake, the inputs cannot run side by side, or an
            image is not available.
    """
    test = _read_request(request, console)
    try:
        deployments, image_lines = with_checked_images(test.deployments, dry_run=dry_run)
    except Refused:
        # The plan helps to understand the error, so it is printed above it.
        console.line(*plan_lines(test, console, LINES - _ERROR_LINES))
        raise

    _print_plan(test, image_lines, console, dry_run=dry_run)
    return replace(test, deployments=deployments)


def _print_plan(
    test: PlannedTest, image_lines: Sequence[str], console: LabConsole, *, dry_run: bool
) -> None:
    ending = next_command(test, console.columns) if dry_run else []
    height = LINES - _DOWNLOAD_LINES - len(ending)
    console.line(*plan_lines(test, console, height, image_rows(image_lines)), *ending)


def _read_request(request: ShipperRequest, progress: Progress) -> PlannedTest:
    selection = select_scenarios(request)
    helm = partial(ensure_helm, progress)
    kubectl = partial(ensure_kubectl, progress)
    sources = request.sources()
    deployments = [
        load_deployment(source, helm=helm, kubectl=kubectl, writers=request.writers)
        for source in sources
    ]
    test = plan_deployments(request, deployments, selection)

    advice = {}
    for deployment, source in zip(deployments, sources, strict=True):
        advice[deployment.name] = plan_advice(request, source, deployment, helm, kubectl)
    return replace(test, advice=advice)


def plan_deployments(
    request: ShipperRequest, deployments: Sequence[Deployment], selection: ScenarioSelection
) -> PlannedTest:
    """Arrange the scenarios for loaded deployments, one for each of the request's sources.

    Raises:
        Refused: they cannot run side by side, or no scenario applies.
    """
    for deployment in deployments:
        _require_timely_flush(deployment)
    require_compatible(deployments)
    _require_separate_topics(deployments)

    rounds = arrange_rounds(selection.to_run(deployments), app_node_count())
    return PlannedTest(request, _with_namespace(deployments, request.writers), rounds, selection)


def _with_namespace(deployments: Sequence[Deployment], writers: WriterPods) -> list[Deployment]:
    """Add the namespace of the pods that write lines, so that it is installed and removed too.

    If a deployment defines that namespace itself, its object only gets the wanted labels.
    """
    if writers.namespace == LAB_NAMESPACE:
        return list(deployments)

    completed = list(deployments)
    objects = [item for deployment in deployments for item in deployment.objects]
    if not any(_is_namespace(item, writers.namespace) for item in objects):
        # All deployments are installed and removed together, so any of them can own it.
        completed[0] = _with_new_namespace(deployments[0], writers.namespace)
    return [_with_namespace_labels(deployment, writers) for deployment in completed]


def _with_new_namespace(deployment: Deployment, name: str) -> Deployment:
    labels = {"app.kubernetes.io/part-of": "cascade-lab", OWNER_LABEL: deployment.name}
    metadata = {"name": name, "labels": labels}
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}
    return replace(deployment, objects=(namespace, *deployment.objects))


def _with_namespace_labels(deployment: Deployment, writers: WriterPods) -> Deployment:
    objects = list(deployment.objects)
    for index, item in enumerate(objects):
        if _is_namespace(item, writers.namespace):
            labels = {**item["metadata"].get("labels", {}), **writers.namespace_labels}
            objects[index] = item | {"metadata": item["metadata"] | {"labels": labels}}
    return replace(deployment, objects=tuple(objects))


def _is_namespace(item: Object, name: str) -> bool:
    return bool(item["kind"] == "Namespace" and item["metadata"]["name"] == name)


def _require_timely_flush(deployment: Deployment) -> None:
    if deployment.flush_s > FLUSH_S_MAX:
        raise Refused(
            f"test {deployment.name}",
            f"its config holds lines back for up to {deployment.flush_s:g} s, "
            f"and the lab waits at most {FLUSH_S_MAX:g} s for a flush",
            "for the test, shorten its flush interval, or Fluentd's timekey and timekey_wait",
        )


def _require_separate_topics(deployments: Sequence[Deployment]) -> None:
    """Check that each topic has one shipper, since the topic alone tells whose line arrived."""
    for first, second in permutations(deployments, 2):
        shared = [name for name in second.topic_names if _can_write_to(first, name)]
        if not shared:
            # Computed topics have no known name, so compare the regular expressions in `topics`.
            shared = sorted(set(first.topics) & set(second.topics))

        if shared:
            raise Refused(
                f"run {first.name} next to {second.name}",
                f"both can write to the topic {shared[0]}, so their lines cannot be told apart",
                "give them different topics, or compare two tests with lab diff",
            )


def _can_write_to(deployment: Deployment, topic: str) -> bool:
    return any(re.fullmatch(pattern, topic) for pattern in deployment.topics)

"""Loads a log shipper from its chart, its manifests or its config file, as a `Deployment`.

The input is first read into a *draft*, which holds its Kubernetes objects and collects notes for
the user. The steps in `lab.deployments.inputs` then find the shipper, read its config, and change
the draft until it can run in the lab. This file calls them in order. None of them needs a cluster.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from functools import partial
from typing import TypeVar

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl as installed_kubectl
from lab.core.credentials import (
    credentials_in_tree,
    inline_credentials,
    passwords_in_assignments,
    without_login,
)
from lab.core.errors import Refused, edit_message
from lab.core.redaction import redact
from lab.deployments.deployment import (
    OTHER_PROGRAM,
    BrokerCertificate,
    Deployment,
    Output,
    ShipperWorkload,
)
from lab.deployments.formats.relabeling import relabeling_routes
from lab.deployments.formats.settings import LogPath, OtherOutput, Settings
from lab.deployments.http_outputs import merge_http_outputs
from lab.deployments.inputs.adaptation import pod as pod_changes
from lab.deployments.inputs.adaptation import selection
from lab.deployments.inputs.adaptation.certificates import supply_certificates
from lab.deployments.inputs.adaptation.namespaces import assign_namespaces
from lab.deployments.inputs.adaptation.permissions import grant_permissions
from lab.deployments.inputs.adaptation.servers import (
    stand_in_for_brokers,
    stand_in_for_http_servers,
)
from lab.deployments.inputs.coverage.file_inputs import Coverage, judge_inputs
from lab.deployments.inputs.coverage.known_losses import known_losses, unmeasured_costs
from lab.deployments.inputs.coverage.writer_logs import connect_pod_logs
from lab.deployments.inputs.coverage.writer_selection import describe_route_coverage
from lab.deployments.inputs.discovery.config_checks import NoOutput
from lab.deployments.inputs.discovery.found_shipper import FoundShipper
from lab.deployments.inputs.discovery.shipper import find_shipper
from lab.deployments.inputs.objects.container import containers_of
from lab.deployments.inputs.objects.draft import Draft, secret_values
from lab.deployments.inputs.objects.draft import containers as container_specs
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.deployments.inputs.objects.stand_in_values import lab_password
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.deployments.topics import merge_kafka_outputs, shared_topic_sentences, topic_pattern
from lab.deployments.writer_pods import DEFAULT_WRITERS, WriterPods
from lab.experiments.shipper import ShipperInput
from lab.logs.objects import OWNER_LABEL
from lab.logs.pod_specs import Object

_T = TypeVar("_T")


@dataclass(frozen=True, slots=True)
class _Adaptation:
    """Holds the objects as the lab will install them, and what was learned in adapting them."""

    objects: tuple[Object, ...]
    certificate: BrokerCertificate | None
    coverage: Coverage  # Which parts of the config the test's lines pass.
    warnings: list[str]  # All warnings, in the order in which the user sees them.


def installed_helm() -> str:
    """Return the path of the user's helm."""
    path = shell.which("helm")
    if not path:
        advice = "install it, or render the chart elsewhere and give the manifests"
        raise Refused("find helm", "it is not installed", advice)
    return str(path)


def load_deployment(
    source: ShipperInput,
    *,
    helm: FindProgram = installed_helm,
    kubectl: FindProgram = installed_kubectl,
    writers: WriterPods = DEFAULT_WRITERS,
    kafka_only: bool = False,
) -> Deployment:
    """Read an input, and adapt its objects to the lab.

    Two loads in one process give the same passwords and keys.

    Args:
        source: the user's input. Relative paths start in the current folder.
        helm: returns the path of helm; it is called only for a chart.
        kubectl: returns the path of kubectl; it is called only for a kustomization.
        writers: the pods that write the test's lines, whose logs the shipper must read.
        kafka_only: whether the lab serves no other output, as in an experiment.

    Raises:
        Refused: the input has a mistake, or needs something for which the lab has no stand-in. The
            message has no secret.
    """
    draft = read_input(source, helm, kubectl)
    return adapt_draft(draft, source, writers=writers, kafka_only=kafka_only)


def adapt_draft(
    draft: Draft,
    source: ShipperInput,
    *,
    writers: WriterPods = DEFAULT_WRITERS,
    kafka_only: bool = False,
) -> Deployment:
    """Finish `load_deployment` for an input that has been read. The draft is changed."""
    draft.secrets |= secret_values(draft) | passwords_in_assignments(source.set_values)
    try:
        selection.remove_generated_objects(draft)
        assign_namespaces(draft, source.namespace)
        _set_variables(draft, source)
        shipper = find_shipper(draft, source, kafka_only=kafka_only)
        adaptation = _adapt_to_lab(draft, shipper, source, writers)
        return _build_deployment(draft, shipper, source, adaptation)
    except Refused as error:
        explained = _with_typo_hints(draft, error)
        parts = (explained.tried, explained.cause, explained.next_step)
        hide = partial(redact, secrets=draft.secrets)
        raise Refused(*(edit_message(hide, part) for part in parts)) from None


def _with_typo_hints(draft: Draft, error: Refused) -> Refused:
    """If a chart's config lacks an output, add the keys of its values that may be typos."""
    find_typos = draft.describe_unknown_keys  # Only a chart has this callback.
    hints = find_typos() if find_typos and isinstance(error, NoOutput) else []
    if not hints:
        return error

    cause = "; ".join([error.cause, *hints[:3]])
    advice = (
        "if the values should set another output, correct the key in the values; "
        "otherwise, " + error.next_step
    )
    return Refused(error.tried, cause, advice)


def _set_variables(draft: Draft, source: ShipperInput) -> None:
    if draft.kind == "chart":  # Helm has applied --set to its values.
        return

    for container in containers_of(draft, *WORKLOAD_KINDS):
        pod_changes.set_variables(container, source.set_values)

    for entry in source.set_values:
        name = entry.partition("=")[0]
        draft.substitutions.append(f"The variable {name} gets the value from --set.")


def _adapt_to_lab(
    draft: Draft, shipper: FoundShipper, source: ShipperInput, writers: WriterPods
) -> _Adaptation:
    """Change the draft so that its shipper runs in the lab and reads the writers' logs."""
    container = shipper.container
    settings = shipper.settings
    writers = writers.for_outputs(settings.http_outputs)

    # This comes first, because any later step may raise an error that must not show a secret.
    _update_secrets(draft, shipper)

    settings.untested += shared_topic_sentences(settings.kafka_outputs, settings.lines_by_route)
    stand_in_for_brokers(draft, settings.brokers)
    stand_in_for_http_servers(shipper)
    init_warnings = _detach_from_production(draft, shipper, source)

    # These steps add mounts, variables and files. They can refer to new Secrets and keys, so the
    # missing objects are supplied last.
    writer_paths = []
    if shipper.program != OTHER_PROGRAM:  # The paths of an unparsed config are unknown.
        writer_paths = connect_pod_logs(container, settings, writers)
    shipper.variables.apply()
    certificate = supply_certificates(container, settings)
    pod_changes.supply_missing_objects(container)

    permission_warnings = grant_permissions(container)
    pod_changes.prepare_for_app_nodes(container)
    objects = selection.installable_objects(draft)

    coverage = _coverage_of(shipper, writer_paths, writers)
    warnings = [
        *settings.start_failures,
        *coverage.warnings,
        *draft.warnings,
        *permission_warnings,
        *settings.warnings,
        *init_warnings,
        *known_losses(shipper),
        *map(_other_output_warning, settings.other_outputs),
    ]
    return _Adaptation(objects, certificate, coverage, warnings)


def _detach_from_production(draft: Draft, shipper: FoundShipper, source: ShipperInput) -> list[str]:
    """Replace or remove what needs the user's cluster. Return warnings about init containers."""
    container = shipper.container
    if source.image:
        draft.substitutions.append(f"The image {source.image} replaces {container.spec['image']}.")
        container.spec["image"] = source.image

    # Init containers go first, so that the Secrets which only they read are left out too.
    servers = "servers" if shipper.settings.http_outputs else "Kafka"
    warnings = pod_changes.skip_init_containers(container, source.skip_init_containers, servers)
    selection.keep_objects_of(draft, container.workload)
    pod_changes.replace_foreign_volumes(container)
    return warnings


def _coverage_of(
    shipper: FoundShipper, writer_paths: list[LogPath], writers: WriterPods
) -> Coverage:
    """Find out which of the config's inputs and filters the writers' lines will pass."""
    settings = shipper.settings
    coverage = judge_inputs(shipper.container, settings.log_paths, writer_paths, writers)

    # An unparsed config has no known filters, but its relabeling rules can be found in its text.
    is_parsed = shipper.program != OTHER_PROGRAM
    routes = [settings.pod_rules] if is_parsed else relabeling_routes(shipper.files)
    route_coverage = describe_route_coverage(routes, writers)

    coverage.untested += [*route_coverage.untested, *settings.untested, *unmeasured_costs(shipper)]
    coverage.warnings += route_coverage.warnings
    coverage.options += route_coverage.options
    return coverage


def _build_deployment(
    draft: Draft, shipper: FoundShipper, source: ShipperInput, adaptation: _Adaptation
) -> Deployment:
    container = shipper.container
    settings = shipper.settings
    workload = ShipperWorkload(
        kind="DaemonSet",
        namespace=container.namespace,
        name=container.workload["metadata"]["name"],
        container=container.spec["name"],
        selector={OWNER_LABEL: draft.name},
    )
    images = [spec["image"] for spec in (container.spec, *container_specs(container.pod))]
    topic_globs = _unique(settings.topics)
    literal_topics = tuple(topic for topic in topic_globs if "*" not in topic)
    line_age_s_max = None if shipper.program == OTHER_PROGRAM else settings.line_age_s_max
    coverage = adaptation.coverage

    def for_user(sentences: Iterable[str]) -> tuple[str, ...]:
        return _unique(redact(sentence, draft.secrets) for sentence in sentences)

    return Deployment(
        name=draft.name,
        kind=draft.kind,
        program=shipper.program,
        objects=adaptation.objects,
        workload=workload,
        images=_unique(images),
        digest=_digest(draft, source),
        # Where the shipper sends its lines
        brokers=_unique(settings.brokers),
        topics=tuple(map(topic_pattern, topic_globs)),
        topic_names=literal_topics,
        outputs=_counted_outputs(settings),
        certificate=adaptation.certificate,
        # How it runs
        state_paths=pod_changes.state_on_node(container, settings),
        metrics_port=settings.metrics_port,
        secrets=frozenset(draft.secrets),
        components=tuple(sorted(settings.components)),
        # How long it may delay a line
        discovery_s=settings.discovery_s,
        flush_s=settings.flush_s,
        retry_pause_s=settings.retry_pause_s,
        line_age_s_max=line_age_s_max,
        # What it drops on purpose
        filters=for_user(settings.filter_notes),
        samples=settings.has_sampler,
        rate_limit=min(settings.rate_limits, default=None),
        # What the user is told
        program_title=shipper.title,
        config_files=tuple(file.label for file in shipper.files),
        tested=for_user(coverage.tested),
        untested=for_user(coverage.untested),
        substitutions=for_user(draft.substitutions),
        left_out=for_user(draft.left_out),
        warnings=for_user(adaptation.warnings),
        needed_options=_unique(coverage.options),
        cannot_start=bool(settings.start_failures),
    )


def _unique(items: Iterable[_T]) -> tuple[_T, ...]:
    return tuple(dict.fromkeys(items))


def _counted_outputs(settings: Settings) -> tuple[Output, ...]:
    """Return the Kafka and HTTP outputs, merged where their lines cannot be told apart."""
    load_balanced = settings.outputs_share_lines
    kafka_outputs = merge_kafka_outputs(settings.kafka_outputs, load_balanced=load_balanced)
    return kafka_outputs + merge_http_outputs(settings.http_outputs, load_balanced=load_balanced)


def _update_secrets(draft: Draft, shipper: FoundShipper) -> None:
    """Correct the values that reports hide, now that the shipper's config has been read."""
    # A value such as SASL_SSL may come from a Secret, but reports must show it. It is removed
    # first, so that it stays hidden if it is also a password.
    draft.secrets -= shipper.variables.public_values
    draft.secrets |= shipper.variables.replaced_passwords | shipper.settings.secrets
    draft.secrets.add(lab_password())

    for broker in shipper.settings.brokers:
        if broker.login:
            draft.secrets.add(broker.login.password)
    for file in shipper.files:
        draft.secrets.update(inline_credentials(file.text))
    for spec in container_specs(shipper.container.pod):
        draft.secrets.update(credentials_in_tree(spec.get("env")))


def _other_output_warning(output: OtherOutput) -> str:
    return (
        f"The output {output.title} ({output.title.where}) reaches nothing in the lab "
        f"and its lines are not counted: {output.reason}. "
        "Its retries can fill buffers that it shares with the other outputs; "
        "if lines are lost, test again without it."
    )


def _digest(draft: Draft, source: ShipperInput) -> str:
    """Return a short hash of the input's files and options."""
    options = [*source.set_values, source.namespace, source.program, source.image]
    destinations = map(without_login, source.destination)
    options += filter(None, [source.release, *source.skip_init_containers, *destinations])

    parts = [*draft.content, *(option.encode(errors="replace") for option in options)]
    part_hashes = b"".join(hashlib.sha256(part).digest() for part in parts)
    return hashlib.sha256(part_hashes).hexdigest()[:16]

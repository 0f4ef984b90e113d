"""Loads a log shipper from its chart, its manifests or its config file, as a `Deployment`.

The input is first read into a *draft*, which holds its Kubernetes objects and collects notes for
the user. The steps in `lab.logs.inputs` then find the shipper, read its config, and change the
draft until it can run in the lab. This file calls them in order. None of them needs a cluster.
"""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl as installed_kubectl
from lab.core.errors import Refused
from lab.logs.deployment import (
    OTHER_PROGRAM,
    OWNER_LABEL,
    BrokerCertificate,
    Deployment,
    Object,
    Output,
    ShipperInput,
    ShipperWorkload,
    redact,
)
from lab.logs.formats.relabeling import relabeling_routes
from lab.logs.formats.settings import LogPath, OtherOutput, Settings
from lab.logs.http_outputs import separate_http_outputs
from lab.logs.inputs import pod, selection
from lab.logs.inputs.certificates import supply_certificates
from lab.logs.inputs.config_checks import NoOutput
from lab.logs.inputs.container import containers_of
from lab.logs.inputs.coverage import Coverage, judge_inputs
from lab.logs.inputs.credentials import (
    credentials_in_tree,
    inline_credentials,
    secret_values,
    without_login,
)
from lab.logs.inputs.detect import read_input
from lab.logs.inputs.draft import Draft, containers
from lab.logs.inputs.found_shipper import FoundShipper
from lab.logs.inputs.known_losses import known_losses, unmeasured_costs
from lab.logs.inputs.logs import connect_pod_logs
from lab.logs.inputs.namespaces import assign_namespaces
from lab.logs.inputs.permissions import grant_permissions
from lab.logs.inputs.servers import stand_in_for_brokers, stand_in_for_http_servers
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.shipper import find_shipper
from lab.logs.inputs.stand_in_values import lab_password
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.logs.inputs.writer_selection import select_writers
from lab.logs.topics import separate_outputs, shared_topic_sentences, topic_pattern
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods


@dataclass(frozen=True, slots=True)
class _Adaptation:
    """Holds the objects as the lab will install them, and what the user must know about them."""

    objects: tuple[Object, ...]
    certificate: BrokerCertificate | None
    coverage: Coverage
    warnings: list[str]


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
    draft.secrets |= secret_values(draft)
    try:
        selection.remove_generated_objects(draft)
        assign_namespaces(draft, source.namespace)
        _set_variables(draft, source)
        shipper = find_shipper(draft, source, kafka_only=kafka_only)
        adaptation = _adapt_to_lab(draft, shipper, source, writers)
        return _build_deployment(draft, shipper, source, adaptation)
    except Refused as error:
        raise _redacted_refusal(draft, error) from None


def _redacted_refusal(draft: Draft, error: Refused) -> Refused:
    """Return the error without secrets. If an output is missing, add the keys that may be typos."""
    cause = error.cause
    advice = error.next_step
    hints = []
    if isinstance(error, NoOutput) and draft.describe_unknown_keys:
        hints = draft.describe_unknown_keys()
    if hints:
        cause = "; ".join([cause, *hints[:3]])
        advice = (
            "if the values should set another output, correct the key in the values; "
            f"otherwise, {advice}"
        )
    return Refused(*(redact(text, draft.secrets) for text in (error.tried, cause, advice)))


def _set_variables(draft: Draft, source: ShipperInput) -> None:
    if draft.kind == "chart":  # Helm has applied --set to its values.
        return

    for container in containers_of(draft, *WORKLOAD_KINDS):
        pod.set_variables(container, source.set_values)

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

    # Route the outputs to the lab's servers.
    settings.untested += shared_topic_sentences(settings.kafka_outputs, settings.lines_by_route)
    _collect_secrets(shipper)
    stand_in_for_brokers(draft, settings.brokers)
    stand_in_for_http_servers(shipper)

    # Make the pod run without the user's cluster.
    if source.image:
        draft.substitutions.append(f"The image {source.image} replaces {container.spec['image']}.")
        container.spec["image"] = source.image
    servers = "servers" if settings.http_outputs else "Kafka"
    init_warnings = pod.skip_init_containers(container, source.skip_init_containers, servers)
    selection.keep_objects_of(draft, container.workload)
    pod.replace_foreign_volumes(container)
    writer_paths = []
    if shipper.program != OTHER_PROGRAM:
        writer_paths = connect_pod_logs(container, settings, writers)
    shipper.variables.apply()
    certificate = supply_certificates(container, settings)
    pod.supply_missing_objects(container)
    permission_warnings = grant_permissions(container)
    pod.place_on_app_nodes(container)
    objects = selection.installable_objects(draft)

    coverage = _coverage_of(shipper, writer_paths, writers)
    warnings = [*coverage.warnings, *draft.warnings, *permission_warnings]
    warnings += [*settings.warnings, *init_warnings, *known_losses(shipper)]
    return _Adaptation(objects, certificate, coverage, warnings)


def _coverage_of(
    shipper: FoundShipper, writer_paths: list[LogPath], writers: WriterPods
) -> Coverage:
    """Find out which of the config's inputs and filters the writers' lines will pass."""
    settings = shipper.settings
    coverage = judge_inputs(shipper.container, settings.log_paths, writer_paths, writers)

    if shipper.program == OTHER_PROGRAM:
        of_filters = select_writers(relabeling_routes(shipper.files), writers)
    else:
        of_filters = select_writers([settings.pod_rules], writers)

    coverage.untested += [*of_filters.untested, *settings.untested, *unmeasured_costs(shipper)]
    coverage.warnings += of_filters.warnings
    coverage.options += of_filters.options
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
    images = [spec["image"] for spec in (container.spec, *containers(container.pod))]
    topics = list(dict.fromkeys(settings.topics))
    output_warnings = map(_other_output_warning, settings.other_outputs)

    def sentences(texts: Iterable[str]) -> tuple[str, ...]:
        """Return each text once, and without secrets."""
        return tuple(dict.fromkeys(redact(text, draft.secrets) for text in texts))

    return Deployment(
        name=draft.name,
        kind=draft.kind,
        program=shipper.program,
        objects=adaptation.objects,
        workload=workload,
        images=tuple(dict.fromkeys(images)),
        brokers=tuple(dict.fromkeys(settings.brokers)),
        topics=tuple(map(topic_pattern, topics)),
        digest=_digest(draft, source),
        certificate=adaptation.certificate,
        state_paths=pod.state_on_node(container, settings),
        metrics_port=settings.metrics_port,
        flush_s=settings.flush_s,
        filters=sentences(settings.filter_notes),
        samples=settings.has_sampler,
        rate_limit=min(settings.rate_limits, default=None),
        retry_pause_s=settings.retry_pause_s,
        line_age_s_max=None if shipper.program == OTHER_PROGRAM else settings.line_age_s_max,
        outputs=_counted_outputs(settings),
        tested=sentences(adaptation.coverage.tested),
        untested=sentences(adaptation.coverage.untested),
        substitutions=sentences(draft.substitutions),
        left_out=sentences(draft.left_out),
        secrets=frozenset(draft.secrets),
        topic_names=tuple(topic for topic in topics if "*" not in topic),
        discovery_s=settings.discovery_s,
        warnings=sentences([*settings.start_failures, *adaptation.warnings, *output_warnings]),
        config_files=tuple(file.label for file in shipper.files),
        components=tuple(sorted(settings.components)),
        program_title=shipper.title,
        needed_options=tuple(dict.fromkeys(adaptation.coverage.options)),
        cannot_start=bool(settings.start_failures),
    )


def _counted_outputs(settings: Settings) -> tuple[Output, ...]:
    """Return the Kafka and HTTP outputs, merged where their lines cannot be told apart."""
    share_lines = settings.outputs_share_lines
    kafka_outputs = separate_outputs(settings.kafka_outputs, share_lines=share_lines)
    return kafka_outputs + separate_http_outputs(settings.http_outputs, share_lines=share_lines)


def _collect_secrets(shipper: FoundShipper) -> None:
    """Complete the draft's secrets with those that only the shipper's config and pod reveal."""
    draft = shipper.container.draft
    draft.secrets -= shipper.variables.public_values
    draft.secrets |= shipper.variables.replaced_passwords | shipper.settings.secrets
    draft.secrets.add(lab_password())

    for broker in shipper.settings.brokers:
        if broker.login:
            draft.secrets.add(broker.login.password)
    for file in shipper.files:
        draft.secrets.update(inline_credentials(file.text))
    for spec in containers(shipper.container.pod):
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

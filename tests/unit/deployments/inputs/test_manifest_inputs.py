"""Manifests keep what decides a loss, and get the lab's stand-ins for the rest."""

import base64
import contextlib
import io
import json

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.deployments.inputs.sources.manifests import read_standard_input
from lab.deployments.load import load_deployment
from lab.deployments.plan import plan_lines
from lab.experiments.shipper import ShipperInput
from lab.logs.objects import OWNER_LABEL
from tests.support.shipper_inputs import (
    PASSWORD,
    container_of,
    files_of,
    find,
    fluent_bit,
    host_mounts_of,
    kubernetes_object,
    load,
    manifests,
    needs_kubectl,
    places,
    pod_of,
    refusal,
    sasl,
    values_of,
    variables_of,
    write,
)

FROM_SECRET = {"envFrom": [{"secretRef": {"name": "login"}}]}
ENCODED = base64.b64encode(PASSWORD.encode()).decode()


def identities(deployment):
    return [
        (item["kind"], item["metadata"].get("namespace"), item["metadata"]["name"])
        for item in deployment.objects
    ]


def test_limits_probes_and_update_strategy_stay(tmp_path):
    own = {
        "resources": {"limits": {"memory": "77Mi"}},
        "livenessProbe": {"httpGet": {"port": 2020}},
    }
    objects = manifests(
        container=own | {"imagePullPolicy": "Always"},
        pod={"nodeSelector": {"pool": "a"}, "priorityClassName": "high"},
    )
    objects[1]["spec"]["updateStrategy"] = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}
    deployment = load(tmp_path, {"all.yaml": objects})
    assert (own | {"imagePullPolicy": "IfNotPresent"}).items() <= container_of(deployment).items()
    assert (
        find(deployment, "DaemonSet")["spec"]["updateStrategy"]
        == objects[1]["spec"]["updateStrategy"]
    )
    assert pod_of(deployment)["nodeSelector"] == {"lab.role": "app"}
    assert "priorityClassName" not in pod_of(deployment)
    assert any(
        "without their nodeSelector, priorityClassName" in sentence
        for sentence in deployment.substitutions
    )
    assert identities(deployment) == [
        ("Namespace", None, "logging"),
        ("ConfigMap", "logging", "agent"),
        ("DaemonSet", "logging", "agent"),
    ]
    assert all(item["metadata"]["labels"][OWNER_LABEL] == "agent" for item in deployment.objects)
    assert (
        deployment.workload.selector.items()
        <= find(deployment, "DaemonSet")["spec"]["template"]["metadata"]["labels"].items()
    )


def test_no_credential_of_a_secret_reaches_the_cluster_or_the_plan(tmp_path):
    texts = {
        "API_KEY": "real-user-name",
        "BROKERS": "private.example:9092",
        "SEARCH_TOKEN": "real-token",
        "REGION": "north-east",
    }
    secret = kubernetes_object("Secret", "login", data={"API_SECRET": ENCODED}, stringData=texts)
    secret["metadata"]["annotations"] = {
        "kubectl.kubernetes.io/last-applied-configuration": json.dumps(secret)
    }
    unused = kubernetes_object("Secret", "other", stringData={"anything": "real-other"})
    config = fluent_bit(sasl("${API_KEY}", "${API_SECRET}"), brokers="${BROKERS}")
    deployment = load(
        tmp_path, {"all.yaml": [*manifests(config, container=FROM_SECRET), secret, unused]}
    )
    [broker], variables = deployment.brokers, variables_of(deployment)
    assert (variables["API_KEY"], variables["API_SECRET"]) == (
        broker.login.user,
        broker.login.password,
    )
    assert (variables["BROKERS"], variables["REGION"]) == (
        f"{broker.host}:{broker.port}",
        "north-east",
    )
    visible = str([deployment.objects, variables, plan_lines(deployment), deployment])
    assert [
        text for text in (PASSWORD, ENCODED, "real-", "private.example") if text in visible
    ] == []
    assert deployment.redact(f"{PASSWORD} north-east {broker.login.password}") == "*** *** ***"


@pytest.mark.parametrize(
    "secrets",
    [
        [],
        [kubernetes_object("Secret", "login", data={"PASSWORD": "<fill me in>"})],
        [
            kubernetes_object(
                "Secret",
                "login",
                data={"PASSWORD": "ENC[AES256_GCM,data:x]"},
                sops={"version": "3"},
            )
        ],
        [kubernetes_object("ExternalSecret", "login")],
    ],
    ids=["missing", "placeholder", "sops", "operator"],
)
def test_secret_without_usable_values_gets_the_lab_s(tmp_path, secrets):
    user = {
        "env": [{"name": "LOGIN", "valueFrom": {"secretKeyRef": {"name": "login", "key": "user"}}}]
    }
    deployment = load(
        tmp_path,
        {"all.yaml": [*manifests(fluent_bit(sasl()), container=FROM_SECRET | user), *secrets]},
    )
    variables, login = variables_of(deployment), deployment.brokers[0].login
    assert (variables["LOGIN"], variables["PASSWORD"]) == (login.user, login.password)


def test_password_in_a_plain_variable_is_accepted_and_hidden(tmp_path):
    env = [{"name": "BASE", "value": PASSWORD}, {"name": "PASSWORD", "value": "$(BASE)"}]
    deployment = load(tmp_path, {"all.yaml": manifests(fluent_bit(sasl()), container={"env": env})})
    assert deployment.brokers[0].login.password == PASSWORD
    assert PASSWORD in deployment.secrets


def test_missing_objects_of_other_containers_are_created(tmp_path):
    token = {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "setup", "key": "token"}}}
    pod = {
        "serviceAccountName": "reader",
        "initContainers": [{"name": "setup", "image": "busybox:1@sha256:ab", "env": [token]}],
    }
    volume = {"name": "extra", "configMap": {"name": "extra", "items": [{"key": "a", "path": "b"}]}}
    deployment = load(tmp_path, {"all.yaml": manifests(pod=pod, volumes=[volume])})
    assert values_of(deployment, "Secret", "setup")["token"] in deployment.secrets
    assert values_of(deployment, "ConfigMap", "extra") == {"a": ""}
    assert ("ServiceAccount", "logging", "reader") in identities(deployment)
    assert deployment.images == ("fluent/fluent-bit:5.1.1", "busybox:1")


def test_output_of_kubectl_get_is_read_from_standard_input(monkeypatch):
    objects = manifests(namespace="kube-system")
    owned = {"ownerReferences": [{"kind": "DaemonSet", "name": "agent"}]}
    pods = [
        kubernetes_object(
            "Pod", f"agent-{n}", "kube-system", spec=objects[1]["spec"]["template"]["spec"]
        )
        for n in range(7)
    ]
    service = kubernetes_object(
        "Service",
        namespace="kube-system",
        spec={"type": "NodePort", "clusterIP": "10.0.0.9", "ports": [{"nodePort": 1}]},
    )
    others = [
        kubernetes_object("ConfigMap", name, "kube-system")
        for name in ("coredns", "kube-root-ca.crt")
    ]
    items = [
        *objects,
        *pods,
        service,
        *others,
        kubernetes_object("ServiceMonitor", namespace="kube-system"),
    ]
    for item in items:
        item["metadata"] |= {
            "uid": "1",
            "resourceVersion": "2",
            "managedFields": [{}],
            "finalizers": ["x"],
            **owned,
        }
        item["status"] = {"ready": 3}
    monkeypatch.setattr(
        "sys.stdin",
        io.TextIOWrapper(
            io.BytesIO(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode())
        ),
    )
    read_standard_input.cache_clear()
    deployment = load_deployment(ShipperInput(path="-"))
    assert load_deployment(ShipperInput(path="-")) == deployment
    read_standard_input.cache_clear()
    assert [kind for kind, _, _ in identities(deployment)] == ["ConfigMap", "Service", "DaemonSet"]
    assert all(
        "status" not in item
        and set(item["metadata"]) == {"name", "namespace", "labels", "annotations"}
        for item in deployment.objects
    )
    assert find(deployment, "Service")["spec"] == {"type": "ClusterIP", "ports": [{}]}
    assert [
        name
        for name in ("agent-0", "2 more", "coredns", "kube-root-ca.crt", "ServiceMonitor")
        if name not in str(deployment.left_out)
    ] == []


@pytest.mark.parametrize(
    ("given_in_objects", "option", "expected"),
    [("", "", "shipper-agent"), ("", "mine", "mine"), ("lab", "", "shipper-agent")],
)
def test_objects_never_go_into_the_lab_s_namespace(tmp_path, given_in_objects, option, expected):
    deployment = load(
        tmp_path, {"all.yaml": manifests(namespace=given_in_objects)}, namespace=option
    )
    assert identities(deployment) == [
        ("Namespace", None, expected),
        ("ConfigMap", expected, "agent"),
        ("DaemonSet", expected, "agent"),
    ]


def test_later_object_replaces_an_earlier_one_of_the_same_name(tmp_path):
    deployment = load(
        tmp_path, {"all.yaml": [*manifests(), manifests(container={"image": "fluent-bit:2"})[1]]}
    )
    assert deployment.images == ("fluent-bit:2",)
    assert deployment.left_out[0].startswith("An earlier DaemonSet agent is left out")


def test_state_paths_are_only_the_shipper_s_own(tmp_path):
    volumes = [
        {"name": "claim", "persistentVolumeClaim": {"claimName": "buffers"}},
        {"name": "lib", "hostPath": {"path": "/var/lib"}},
        {"name": "kubelet", "hostPath": {"path": "/var/lib/kubelet/plugins"}},
        {"name": "scratch", "emptyDir": {}},
    ]
    mounts = [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes]
    config = "service: {storage.path: /var/log/}\n" + fluent_bit(
        tail="path: /var/log/containers/*.log\ndb: /var/log/tail.db"
    )
    deployment = load(tmp_path, {"all.yaml": manifests(config, mounts=mounts, volumes=volumes)})
    assert deployment.state_paths == (
        "/var/lib/lab-shippers/agent/claim",
        "/var/log/tail.db",
        "/var/log/tail.db-shm",
        "/var/log/tail.db-wal",
    )
    assert host_mounts_of(deployment)["/claim"] == deployment.state_paths[0]


def test_logs_are_found_through_a_mount_at_another_path(tmp_path):
    objects = manifests(
        fluent_bit(tail="path: /host/log/pods/*/*/*.log"),
        mounts=[{"name": "logs", "mountPath": "/host/log"}],
    )
    assert host_mounts_of(load(tmp_path, {"all.yaml": objects})) == {
        "/var/log": "/var/log",
        "/host/log": "/var/log",
    }


def test_shipper_is_found_by_its_config_in_a_shell_command_beside_a_sidecar(tmp_path):
    objects = manifests(
        container={
            "image": "registry.example/agent:7",
            "command": ["sh", "-c"],
            "args": ["exec /bin/agent -c /config/main.yaml"],
        }
    )
    sidecar = {
        "name": "reloader",
        "image": "reloader:1",
        "volumeMounts": [{"name": "config", "mountPath": "/config"}],
    }
    objects[1]["spec"]["template"]["spec"]["containers"].insert(0, sidecar)
    deployment = load(tmp_path, {"all.yaml": objects}, image="mine:8")
    assert (deployment.program, deployment.workload.container, deployment.images) == (
        "fluent-bit",
        "main",
        ("mine:8", "reloader:1"),
    )


def test_yaml_is_read_as_kubernetes_reads_it(tmp_path):
    config_map, daemon_set = manifests(
        volumes=[{"name": "mode", "configMap": {"name": "agent", "defaultMode": "MODE"}}]
    )
    text = "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: agent\n  annotations: {day: 2026-01-31}\n  labels:\n"
    text += f"data: {json.dumps(config_map['data'])}\n"
    write(
        tmp_path,
        {
            "a.yaml": text,
            "b.yml": json.dumps(daemon_set).replace('"MODE"', "0644"),
            "values.yaml": "a: 1",
        },
    )
    deployment = load_deployment(ShipperInput(path=str(tmp_path)))
    assert pod_of(deployment)["volumes"][-1]["configMap"]["defaultMode"] == 0o644
    assert find(deployment, "ConfigMap")["metadata"]["annotations"] == {"day": "2026-01-31"}
    assert "values.yaml is left out" in deployment.left_out[0]


@pytest.mark.parametrize(
    ("objects", "message"),
    [
        (
            [manifests()[0], manifests()[1] | {"kind": "Deployment"}],
            "runs as the Deployment agent, so it cannot read the logs on every node",
        ),
        (
            [manifests()[0], manifests()[1] | {"apiVersion": "extensions/v1beta1"}],
            "write apiVersion: apps/v1",
        ),
        (manifests()[1:], "lacks the ConfigMap agent"),
        (
            manifests(container={"args": ["-c", "/config/other.yaml"]}),
            "the ConfigMap agent has no such file",
        ),
        (manifests(container={"args": []}), "comes from no ConfigMap or Secret"),
        (
            manifests("includes: [more.yaml]\n" + fluent_bit()),
            "main.yaml in the ConfigMap agent, line 1\n  cause: it refers to more.yaml",
        ),
        (
            manifests(container={"volumeMounts": [{"name": "config", "mountPath": "/config"}]}),
            "does not mount that folder of the node",
        ),
        (
            manifests(mounts=[{"name": "state", "mountPath": "/state"}]),
            "mounts the volume state, which it does not define",
        ),
        (manifests(container={"image": "fluent-bit@sha256:ab"}), "it has no tag"),
        (
            manifests(container={"env": [{"name": "PORT", "value": 80}]}),
            "containers.0.env.0.value of the DaemonSet should be a valid string",
        ),
        (manifests("nothing", container={"image": "nginx:1"}), "--program"),
        (
            [kubernetes_object("OpenTelemetryCollector", apiVersion="opentelemetry.io/v1beta1")],
            "needs the OpenTelemetry Operator, and operators are not supported",
        ),
        (manifests()[:1], "no DaemonSet, only ConfigMap\n"),
        (
            [
                kubernetes_object(
                    "Kustomization",
                    apiVersion="kustomize.toolkit.fluxcd.io/v1",
                    spec={"path": "./apps/logs"},
                )
            ],
            "lab shipper test ./apps/logs",
        ),
        ([*manifests(), *manifests(namespace="second")], "several shippers"),
    ],
    ids=lambda value: value[:30] if isinstance(value, str) else "",
)
def test_mistake_in_manifests_is_named(tmp_path, objects, message):
    assert message in refusal(tmp_path, {"all.yaml": objects})


def test_config_in_the_images_own_folder_is_found_without_an_argument(tmp_path):
    objects = manifests(container={"args": []})
    objects[0]["data"] = {
        "fluent-bit.yaml": fluent_bit(brokers="queue.example.com"),
        "unused.yaml": fluent_bit(),
    }
    deployment = load(tmp_path, {"all.yaml": objects})
    assert [broker.host for broker in deployment.brokers] == ["queue.example.com"]
    assert "assumes that the image starts with /config/fluent-bit.yaml" in deployment.warnings[0]


def test_init_container_is_named_and_can_be_skipped(tmp_path):
    waiting = {
        "name": "wait-for-store",
        "image": "busybox:1.37",
        "envFrom": [{"secretRef": {"name": "store"}}],
    }
    files = {
        "all.yaml": manifests(
            pod={
                "initContainers": [
                    waiting,
                    {"name": "proxy", "image": "proxy:1", "restartPolicy": "Always"},
                ]
            }
        )
    }
    whole, skipped = (
        load(tmp_path, files),
        load(tmp_path, files, skip_init_containers=["wait-for-store"]),
    )
    assert ["--skip-init-container wait-for-store" in sentence for sentence in whole.warnings] == [
        True
    ]
    assert (skipped.warnings, skipped.images) == ((), ("fluent/fluent-bit:5.1.1", "proxy:1"))
    assert [spec["name"] for spec in pod_of(skipped)["initContainers"]] == ["proxy"]
    assert ("Secret", "logging", "store") in set(identities(whole)) - set(identities(skipped))
    assert skipped.digest != whole.digest
    assert "has only wait-for-store and proxy" in refusal(
        tmp_path, files, skip_init_containers=["wait"]
    )


def test_unset_mechanism_is_one_that_old_clients_can_use(tmp_path):
    deployment = load(tmp_path, {"all.yaml": manifests(fluent_bit(sasl(mechanism="${MECHANISM}")))})
    assert deployment.brokers[0].login.mechanism == variables_of(deployment)["MECHANISM"] == "PLAIN"


@needs_kubectl
def test_kustomization_is_rendered(tmp_path):
    kustomization = "namespace: team\nresources: [ds.yaml]\nconfigMapGenerator: [{name: agent, files: [main.yaml]}]\n"
    deployment = load(
        tmp_path,
        {
            "kustomization.yaml": kustomization,
            "ds.yaml": manifests(namespace="")[1:],
            "main.yaml": fluent_bit(),
        },
    )
    assert (deployment.workload.namespace, files_of(deployment)) == (
        "team",
        {"/config/main.yaml": fluent_bit()},
    )


@needs_kubectl
def test_error_of_kustomize_has_no_password(tmp_path):
    error = refusal(
        tmp_path,
        {"kustomization.yaml": f"secretGenerator: [{{name: login, literals: [{PASSWORD}]}}]\n"},
    )
    assert "kustomize: " in error
    assert PASSWORD not in error


@pytest.mark.slow
@settings(
    max_examples=80, derandomize=True, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(
    index=st.integers(0, 200),
    value=st.sampled_from([None, "", "x", "/", 7, True, [], ["x"], [{}], {}, {"name": "x"}]),
)
def test_loader_never_crashes_on_a_wrong_field(tmp_path, index, value):
    binding = kubernetes_object(
        "RoleBinding",
        apiVersion="rbac.authorization.k8s.io/v1",
        subjects=[{"kind": "ServiceAccount", "name": "a", "namespace": "logging"}],
    )
    others = [
        kubernetes_object("Secret", "login", stringData={"PASSWORD": PASSWORD}),
        kubernetes_object("Service", spec={"type": "NodePort"}),
    ]
    objects = json.loads(
        json.dumps([*manifests(fluent_bit(sasl()), container=FROM_SECRET), binding, *others])
    )
    found = list(places(objects))
    holder, key = found[index % len(found)]
    holder[key] = value
    with contextlib.suppress(Refused):
        assert PASSWORD not in str(plan_lines(load(tmp_path, {"all.yaml": objects})))

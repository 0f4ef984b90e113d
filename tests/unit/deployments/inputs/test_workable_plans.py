"""A plan has the right DaemonSet, the permissions and values that it needs, and warnings of the losses that no scenario shows."""

import numpy as np
import pytest

from lab.core.errors import Refused
from lab.deployments.load import load_deployment
from lab.deployments.writer_pods import WriterPods
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import (
    find,
    fluent_bit,
    kubernetes_object,
    load,
    manifests,
    refusal,
    variables_of,
    write,
)

RBAC = "rbac.authorization.k8s.io/v1"
PUSH = "http://store.example:3100/loki/api/v1/push"
FILES = 'loki.source.file "all" {\n  targets = [{__path__ = "/var/log/pods/*/*/*.log"}]\n}\n'
API = 'loki.source.kubernetes "all" {\n}\n'
VECTOR = "sources:\n  pods: {type: kubernetes_logs%s}\nsinks:\n  out: {type: %s, inputs: [pods], endpoint: 'http://store.example:9200'}\n"
OPERATED = kubernetes_object("Alloy", "logs", apiVersion="collectors.grafana.com/v1alpha1")


def alloy(url=f'"{PUSH}"', source=FILES, more=""):
    return f'{source}loki.write "store" {{\n  endpoint {{\n    url = {url}\n{more}  }}\n}}\n'


def agent(config, image="grafana/alloy:1", name="agent", host_path="/var/log", env=(), **pod):
    config_map, daemon_set = manifests(
        config, container={"image": image, "env": list(env)}, pod=pod
    )
    config_map["metadata"]["name"] = daemon_set["metadata"]["name"] = name
    config, logs = daemon_set["spec"]["template"]["spec"]["volumes"]
    config["configMap"]["name"], logs["hostPath"]["path"] = name, host_path
    return [config_map, daemon_set]


def from_secret(*names):
    return [
        {"name": name, "valueFrom": {"secretKeyRef": {"name": "absent", "key": name}}}
        for name in names
    ]


def warnings_of(tmp_path, objects, **options):
    return " ".join(load(tmp_path, {"all.yaml": objects}, **options).warnings)


TRACES = 'endpoint = "http://traces.example:4318"'
NO_SHIPPERS = {
    "exporter": agent(TRACES, "node-exporter:1", "other", "/"),
    "tracer": agent(TRACES, "tracer:1", "other", "/sys"),
    "alloy for metrics": agent(f'prometheus.scrape "all" {{\n}}\n{TRACES}', name="other"),
    "alloy for the journal": agent(alloy(source='loki.source.journal "all" {\n}\n'), name="other"),
    "collector for metrics": agent("receivers: {hostmetrics: {}}", "otelcol:1", "other", "/"),
}


@pytest.mark.parametrize("other", NO_SHIPPERS.values(), ids=NO_SHIPPERS)
def test_daemon_set_that_reads_no_logs_is_never_the_shipper(tmp_path, other):
    assert load(tmp_path, {"all.yaml": [*other, *agent(alloy())]}).workload.name == "agent"
    for options in ({}, {"destination": [PUSH]}):
        assert "Alloy Operator" in refusal(tmp_path, {"all.yaml": [*other, OPERATED]}, **options)
        assert "--destination" not in refusal(tmp_path, {"all.yaml": other}, **options)


def test_agent_that_only_mounts_the_logs_loses_against_an_operator_and_a_shipper(tmp_path):
    detector = agent(TRACES, "problem-detector:1", "other")
    assert "Alloy Operator" in refusal(tmp_path, {"all.yaml": [*detector, OPERATED]})
    assert "config of Alloy" in refusal(
        tmp_path,
        {
            "all.yaml": [
                *detector,
                *agent(
                    FILES
                    + 'otelcol.exporter.otlphttp "a" {\n  endpoint = "http://store.example/in"\n}'
                ),
            ]
        },
    )


@pytest.mark.parametrize(
    ("config", "image"),
    [
        (fluent_bit(), "fluent-bit:5"),
        (fluent_bit(), "team/agent:1"),
        (f"{alloy()}  log {{\n}}", "alloy:1"),
    ],
)
def test_sidecar_that_reloads_the_config_is_no_second_shipper(tmp_path, config, image):
    objects = agent(config, image)
    main = objects[1]["spec"]["template"]["spec"]["containers"][0]
    objects[1]["spec"]["template"]["spec"]["containers"].insert(
        0, main | {"name": "reload", "image": "reload:1", "volumeMounts": main["volumeMounts"][:1]}
    )
    assert load(tmp_path, {"all.yaml": objects}).workload.container == "main"


def test_one_of_several_shippers_can_be_selected(tmp_path):
    bit, windows = (
        agent(fluent_bit(), "fluent-bit:5"),
        agent(
            fluent_bit(), "fluent-bit:5", "windows", nodeSelector={"kubernetes.io/os": "windows"}
        ),
    )
    assert load(tmp_path, {"all.yaml": [*windows, *bit]}).workload.name == "agent"
    files = {
        "all.yaml": [*agent(alloy()), *agent(f"clients:\n  - url: {PUSH}\n", "promtail:3", "old")]
    }
    assert refusal(tmp_path, files).endswith("--program alloy")
    assert load(tmp_path, files, program="alloy").workload.name == "agent"


def test_alloy_gets_its_server_at_any_path_and_the_secret_that_it_reads_through_the_api(tmp_path):
    secret = 'remote.kubernetes.secret "login" {\n  name = "login"\n  namespace = "logging"\n}\n'
    deployment = load(
        tmp_path,
        {
            "all.yaml": agent(
                alloy('"http://store.example/in"') + secret, serviceAccountName="agent"
            )
        },
    )
    assert (
        [output.kind for output in deployment.outputs],
        find(deployment, "Secret", "login")["data"],
    ) == (["loki"], {})
    assert {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]} in find(
        deployment, "ClusterRole"
    )["rules"]


def bound(rules, subject=None, kind="ClusterRoleBinding", role="reader"):
    subjects = [subject or {"kind": "ServiceAccount", "name": "agent", "namespace": "logging"}]
    return [
        kubernetes_object("ServiceAccount"),
        kubernetes_object(
            "ClusterRole", "reader", "", apiVersion=RBAC, rules=[{"apiGroups": [""], **rules}]
        ),
        kubernetes_object(
            kind,
            "reader",
            apiVersion=RBAC,
            roleRef={"kind": "ClusterRole", "name": role},
            subjects=subjects,
        ),
    ]


ALL = {"resources": ["*"], "verbs": ["*"]}


@pytest.mark.parametrize(
    ("rbac", "missing"),
    [
        (bound(ALL), ""),
        (bound(ALL, {"kind": "Group", "name": "system:serviceaccounts:logging"}), ""),
        (bound({}, role="view"), ""),
        (bound({"resources": ["pods"], "verbs": ["get", "list"]}), "get pods/log"),
        (bound(ALL | {"resourceNames": ["one"]}), "get pods and pods/log"),
        (bound(ALL, kind="RoleBinding"), "get pods and pods/log"),
        (bound(ALL, role="elsewhere"), "get pods and pods/log"),
        (
            bound(ALL, {"kind": "ServiceAccount", "name": "agent", "namespace": "other"}),
            "get pods and pods/log",
        ),
    ],
    ids=range(8),
)
def test_missing_permission_is_granted_with_a_warning(tmp_path, rbac, missing):
    deployment = load(
        tmp_path, {"all.yaml": [*agent(alloy(source=API), serviceAccountName="agent"), *rbac]}
    )
    roles = [item for item in deployment.objects if item["metadata"]["name"] == "shipper-agent-lab"]
    assert (
        f"needs permission to {missing}" in str(deployment.warnings),
        "pods/log" in str(roles),
    ) == (bool(missing), bool(missing))
    if missing:
        assert roles[1]["subjects"] == [
            {"kind": "ServiceAccount", "name": "agent", "namespace": "logging"}
        ]


def test_default_account_and_a_config_alone_get_their_permissions(tmp_path):
    config = fluent_bit() + "  filters:\n    - name: kubernetes\n      use_kubelet: on\n"
    assert (
        find(load(tmp_path, {"all.yaml": manifests(config)}), "ClusterRoleBinding")["subjects"][0][
            "name"
        ]
        == "default"
    )
    alone = load(tmp_path, {"main.yaml": config})
    assert ("nodes/proxy" in str(alone.objects), alone.warnings) == (True, ())
    assert "automountServiceAccountToken" in warnings_of(
        tmp_path, manifests(config, pod={"automountServiceAccountToken": False})
    )


@pytest.mark.parametrize(
    ("limit", "is_limited"),
    [
        ('selectors {\n field = "spec.nodeName=" + sys.env("HOSTNAME")\n}\n', True),
        ("clustering {\n enabled = true\n}\n", True),
        (
            'rule {\n source_labels = ["__meta_kubernetes_pod_node_name"]\n action = "keep"\n}\n',
            True,
        ),
        (
            'rule {\n source_labels = ["__meta_kubernetes_pod_node_name"]\n target_label = "node"\n}\nrule {\n action = "keep"\n}\n',
            False,
        ),
        ('// field = "spec.nodeName=a"\n', False),
    ],
    ids=range(5),
)
def test_alloy_that_reads_all_nodes_gets_a_warning(tmp_path, limit, is_limited):
    assert (
        "pods of all nodes" in warnings_of(tmp_path, agent(alloy(source=API + limit)))
    ) != is_limited


@pytest.mark.parametrize(
    ("url", "value"),
    [
        ('sys.env("TO")', PUSH),
        ('env("TO") + "/loki/api/v1/push"', "http://store.example:3100"),
        ('"http://" + sys.env("TO") + "/loki/api/v1/push"', "store.example:3100"),
        ('"http://" + sys.env("TO") + ":3100/loki/api/v1/push"', "store.example"),
    ],
    ids=range(4),
)
def test_unset_variable_in_a_url_leads_to_the_server(tmp_path, url, value):
    metrics = 'prometheus.remote_write "all" {\n  url = sys.env("METRICS_URL")\n}\n'
    files = {"all.yaml": agent(metrics + alloy(url), env=from_secret("METRICS_URL", "TO"))}
    assert (
        variables_of(load(tmp_path, files, destination=["loki=http://store.example:3100"]))["TO"]
        == value
    )
    made_up = load(tmp_path, files)
    assert [
        output.addresses[0].host in variables_of(made_up)["TO"] for output in made_up.outputs
    ] == [True]


def test_variable_of_an_unknown_program_is_asked_for_by_name(tmp_path):
    files = {"all.yaml": agent("nothing", "team/agent:1", env=from_secret("SINK_URL"))}
    assert "no value for its address in SINK_URL" in refusal(tmp_path, files)
    assert (
        variables_of(load(tmp_path, files, destination=["json=http://store.example/in"]))[
            "SINK_URL"
        ]
        == "http://store.example/in"
    )
    files = {"all.yaml": agent("nothing", "team/agent:1", env=from_secret("A_URL", "B_URL"))}
    assert "--set A_URL=VALUE" in refusal(tmp_path, files, destination=[PUSH])
    assert "does not name store.example" in warnings_of(
        tmp_path, agent("nothing", "team/agent:1"), destination=[PUSH]
    )


@pytest.mark.parametrize(
    ("config", "is_asked"),
    [
        (fluent_bit(tail="path: /var/log/pods/*/*/*.log\nmultiline.parser: docker, ${IT}"), True),
        (fluent_bit("format: ${IT}"), True),
        (fluent_bit("match: '${IT}'"), True),
        (fluent_bit("timestamp_format: ${IT}"), True),
        (fluent_bit().replace("name: kafka", "name: ${IT}"), True),
        (VECTOR % ("", "loki, encoding: {codec: '${IT}'}"), True),
        (fluent_bit("message_key: ${IT}"), False),
        (fluent_bit() + "  filters:\n    - name: modify\n      add: type ${IT}\n", False),
        (VECTOR % ("", "loki, labels: {format: '${IT}'}"), False),
        (VECTOR % ("", "elasticsearch, bulk: {index: 'logs-${IT}'}"), False),
    ],
    ids=range(10),
)
def test_unset_variable_is_asked_for_unless_any_text_will_do(tmp_path, config, is_asked):
    if is_asked:
        assert "--set IT=VALUE" in refusal(tmp_path, {"main.yaml": config})
    else:
        assert variables_of(load(tmp_path, {"main.yaml": config}))["IT"] == "lab"


def test_placeholder_is_refused_only_where_it_cannot_work(tmp_path):
    assert "line 6\n  cause: ${STORE} is a placeholder" in refusal(
        tmp_path, {"all.yaml": agent(alloy('"http://${STORE}/loki/api/v1/push"'))}
    )
    assert "line 7, ${SITE} is a placeholder" in warnings_of(
        tmp_path, agent(alloy(more='    tenant_id = "${SITE:=hidden}"\n'))
    )
    assert "placeholder" not in warnings_of(
        tmp_path, agent(alloy(more='    replacement = "${1}"\n'))
    )
    assert "placeholder" in warnings_of(
        tmp_path, manifests(fluent_bit("message_key: <path:logs/kafka#key>"))
    )
    assert "placeholder" in refusal(
        tmp_path, {"main.yaml": fluent_bit(brokers="${ .ClusterValues.brokers }")}
    )


BULK = "[INPUT]\n  Name tail\n  Path /var/log/containers/*.log\n[OUTPUT]\n  Name opensearch\n  Host store.example\n"
LABELS = "[FILTER]\n  Name kubernetes\n"


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({"a.conf": BULK}, ["reject every line"]),
        ({"a.conf": f"{BULK}  Suppress_Type_Name On\n{LABELS}"}, ["app.kubernetes.io/name"]),
        ({"a.conf": f"{BULK}  suppress_type_name true\n{LABELS}  Labels Off\n"}, []),
        ({"a.conf": f"{BULK}  Suppress_Type_Name On\n  Replace_Dots On\n{LABELS}"}, []),
        ({"a.yaml": VECTOR % ("", "elasticsearch")}, ["app.kubernetes.io/name", "holds open"]),
        ({"a.yaml": agent(alloy())}, ["about 510 s"]),
        ({"a.yaml": agent(alloy(more="    max_backoff_retries = 0\n"))}, []),
        (
            {
                "a.yaml": agent(
                    f"clients:\n  - url: {PUSH}\n    backoff_config: {{max_retries: 12}}\n",
                    "promtail:3",
                )
            },
            ["after 12 retries"],
        ),
    ],
    ids=range(8),
)
def test_known_loss_is_named(tmp_path, files, expected):
    deployment = load(tmp_path, files)
    text = " ".join([*deployment.warnings, *deployment.untested])
    phrases = (
        "reject every line",
        "app.kubernetes.io/name",
        "holds open",
        "about 510 s",
        "after 12 retries",
        "after 0",
    )
    assert [phrase for phrase in phrases if phrase in text] == expected


@pytest.mark.parametrize(
    ("selectors", "writers", "options"),
    [
        (
            "extra_label_selector: 'a=b,c in (d, e),f'",
            WriterPods(labels={"c": "e"}),
            ("--writer-label a=b", "--writer-label f=true"),
        ),
        ("extra_label_selector: 'a!=b,!c,d notin (e,f,g)'", WriterPods(), ()),
        (
            "extra_namespace_label_selector: 'a==b'",
            WriterPods(namespace_labels={"a": "c"}),
            ("--writer-namespace-label a=b",),
        ),
        (
            "extra_namespace_label_selector: kubernetes.io/metadata.name=shop",
            WriterPods(),
            ("--writer-namespace shop",),
        ),
    ],
    ids=range(4),
)
def test_selector_names_the_options_that_meet_it(tmp_path, selectors, writers, options):
    write(tmp_path, {"a.yaml": VECTOR % (f", {selectors}", "loki")})
    deployment = load_deployment(ShipperInput(path=str(tmp_path / "a.yaml")), writers=writers)
    assert (deployment.needed_options, bool(deployment.tested)) == (options, not options)


def test_damaged_config_of_another_program_never_crashes(tmp_path):
    chance, text = (
        np.random.default_rng(1),
        alloy('"http://" + sys.env("TO") + "/loki/api/v1/push"', API),
    )
    pieces = [
        "${",
        "}",
        '"',
        "\n",
        "${TO}",
        "%{A}",
        "$(B)",
        "://",
        "@",
        " + ",
        "{{ .Values.a }}",
        'env("',
        "\\",
        "url = ",
        "",
    ]
    for _ in range(60):
        start = chance.integers(len(text))
        files = {
            "all.yaml": agent(
                text[:start] + chance.choice(pieces) + text[start + chance.integers(8) :],
                env=from_secret("TO"),
            )
        }
        try:
            assert load(tmp_path, files, destination=[PUSH] * int(chance.integers(2))).outputs
        except Refused as error:
            assert error.next_step  # noqa: PT017  # A plan and a refusal are both right.


def test_the_advice_on_suppress_type_name_names_the_version_that_it_needs(tmp_path):
    deployment = load(
        tmp_path, {"a.conf": BULK.replace("opensearch", "es")}, image="fluent/fluent-bit:1.5.7"
    )
    assert "needs Fluent Bit 1.7.2 or later" in " ".join(deployment.warnings)

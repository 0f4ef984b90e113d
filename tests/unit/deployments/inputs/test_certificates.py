"""The certificates that a shipper gets let it complete a TLS handshake with the brokers' certificate."""

import contextlib
import ssl
import textwrap

import pytest
import yaml

from tests.support.shipper_inputs import (
    files_of,
    fluent_bit,
    kubernetes_object,
    load,
    manifests,
    variables_of,
    write,
)

MUTUAL = "rdkafka.security.protocol: SSL\n" + "".join(
    f"rdkafka.ssl.{option}.location: /tls/{name}\n"
    for option, name in (("ca", "ca.crt"), ("certificate", "tls.crt"), ("key", "tls.key"))
)
REAL_PEM = "-----BEGIN CERTIFICATE-----\nUkVBTA==\n-----END CERTIFICATE-----\n"


def handshake(folder, broker, host, ca, client_pem=""):
    write(folder, {"broker.pem": broker.certificate + broker.key, "client.pem": client_pem})
    server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=broker.ca)
    server.load_cert_chain(folder / "broker.pem")
    client = ssl.create_default_context(cadata=ca)
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    if client_pem:
        server.verify_mode = ssl.CERT_REQUIRED
        client.load_cert_chain(folder / "client.pem")
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        client.wrap_bio(down, up, server_hostname=host),
        server.wrap_bio(up, down, server_side=True),
    )
    for end in ends * 3:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    ends[0].write(b"line")
    return ends[1].read() == b"line"


@pytest.mark.slow
@pytest.mark.parametrize(
    "volume",
    [
        None,
        {"secret": {"secretName": "tls"}},
        {"secret": {"secretName": "missing"}},
        {"secret": {"secretName": "tls", "items": [{"key": "tls.key", "path": "tls.key"}]}},
        {
            "projected": {
                "sources": [
                    {
                        "configMap": {
                            "name": "roots",
                            "items": [{"key": "bundle", "path": "ca.crt"}],
                        }
                    },
                    {"secret": {"name": "tls"}},
                ]
            }
        },
        {"csi": {"driver": "csi.cert-manager.io"}},
        {"hostPath": {"path": "/etc/pki/kafka"}},
    ],
    ids=["none", "secret", "missing", "items", "projected", "csi", "node"],
)
def test_client_certificate_works_from_any_volume(tmp_path, volume):
    mounted = (
        {
            "mounts": [{"name": "tls", "mountPath": "/tls", "readOnly": True}],
            "volumes": [{"name": "tls", **volume}],
        }
        if volume
        else {}
    )
    secret = kubernetes_object("Secret", "tls", stringData={"tls.key": REAL_PEM})
    deployment = load(
        tmp_path,
        {
            "all.yaml": [
                *manifests(fluent_bit(MUTUAL, brokers="a.example:1,10.1.2.3:2"), **mounted),
                secret,
            ]
        },
    )
    files = files_of(deployment)
    assert all(broker.client_certificate for broker in deployment.brokers)
    for host in ("a.example", "10.1.2.3"):
        assert handshake(
            tmp_path,
            deployment.certificate,
            host,
            files["/tls/ca.crt"],
            files["/tls/tls.crt"] + files["/tls/tls.key"],
        )
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(tmp_path, deployment.certificate, "other.example", files["/tls/ca.crt"])


def test_public_ca_is_replaced_in_the_trust_store(tmp_path):
    deployment = load(tmp_path, {"main.yaml": fluent_bit("rdkafka.security.protocol: SSL")})
    assert handshake(
        tmp_path,
        deployment.certificate,
        "b1.example",
        files_of(deployment)[variables_of(deployment)["SSL_CERT_FILE"]],
    )


@pytest.mark.parametrize(
    "written",
    ["|\n" + textwrap.indent(REAL_PEM, "  "), '"' + REAL_PEM.replace("\n", "\\n") + '"'],
    ids=["block", "quoted"],
)
def test_inline_ca_is_replaced(tmp_path, written):
    deployment = load(
        tmp_path,
        {"main.yaml": fluent_bit(f"rdkafka.security.protocol: SSL\nrdkafka.ssl.ca.pem: {written}")},
    )
    [output] = yaml.safe_load(files_of(deployment)["/fluent-bit/etc/fluent-bit.yaml"])["pipeline"][
        "outputs"
    ]
    assert handshake(tmp_path, deployment.certificate, "b1.example", output["rdkafka.ssl.ca.pem"])


def test_pem_text_in_a_missing_variable_is_supplied(tmp_path):
    deployment = load(
        tmp_path,
        {"main.yaml": fluent_bit("rdkafka.security.protocol: SSL\nrdkafka.ssl.ca.pem: ${ROOTS}")},
    )
    assert handshake(
        tmp_path, deployment.certificate, "b1.example", variables_of(deployment)["ROOTS"]
    )


def test_key_of_another_output_is_not_installed(tmp_path):
    config = fluent_bit() + "    - {name: es, tls.key_file: /search/client.pem}\n"
    secret = kubernetes_object(
        "Secret",
        "search",
        stringData={"client.pem": REAL_PEM.replace("CERTIFICATE", "PRIVATE KEY")},
    )
    mounted = {
        "mounts": [{"name": "search", "mountPath": "/search"}],
        "volumes": [{"name": "search", "secret": {"secretName": "search"}}],
    }
    installed = files_of(load(tmp_path, {"all.yaml": [*manifests(config, **mounted), secret]}))[
        "/search/client.pem"
    ]
    assert installed.startswith("-----BEGIN PRIVATE KEY-----\nMII")


def test_certificate_of_another_output_exists_so_that_the_shipper_starts(tmp_path):
    deployment = load(
        tmp_path, {"main.yaml": fluent_bit() + "    - {name: es, tls.ca_file: /search/ca.pem}\n"}
    )
    assert files_of(deployment)["/search/ca.pem"].startswith("-----BEGIN CERTIFICATE")
    assert deployment.certificate is None

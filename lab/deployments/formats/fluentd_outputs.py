"""Reads the addresses, logins and topics of Fluentd's output plugins for HTTP and Kafka.

Each function gets the `<match>` or `<store>` directive of one output. Outputs that get the same
lines have the same *route*. The default values in this module are those of the plugins.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import json

from lab.deployments.formats import http, kafka
from lab.deployments.formats.fluentd_syntax import Directive
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.text import Text, listed, mistake, section
from lab.deployments.formats.tls import tls_settings

_COMPUTED_TOPIC_PART = r"[$#]\{[^}]*\}"  # This is a placeholder such as ${tag}, or Ruby code.
_ANY_TOPIC = Text("*")


def http_output(
    reader: Reader, plugin: Text, directive: Directive, route: str
) -> http.HttpOutput | None:
    """Return an output's settings, or None if the lab has no server for its plugin."""
    options = directive.options
    auth = directive.child("auth").options
    if plugin.startswith(("elasticsearch", "opensearch")):
        output = _bulk_output(reader, plugin, directive)
    elif plugin == "splunk_hec":
        output = _splunk_output(reader, options)
    elif plugin == "loki":
        tls_files = tls_settings(options, "ca_cert", "cert", "key")
        output = http.HttpOutput("loki", options.get("url"), tls_files=tls_files)
    elif plugin == "http":
        if auth.get("method") == "aws_sigv4":
            raise http.unsupported_login(plugin, "AWS SigV4")
        tls_keys = ("tls_ca_cert_path", "tls_client_cert_path", "tls_private_key_path")
        tls_files = tls_settings(options, *tls_keys)
        output = http.HttpOutput("json", options.get("endpoint"), tls_files=tls_files)
    else:
        return None

    # All these plugins write their login and their headers alike.
    login = options | auth
    output.user = login.get("user") or login.get("username")
    output.password = login.get("password")
    output.route = route
    if headers := options.get("headers") or options.get("custom_headers"):
        output.headers = http.header_pairs(_parse_hash(reader.value(headers)))
    return output


def _bulk_output(reader: Reader, plugin: Text, directive: Directive) -> http.HttpOutput:
    options = directive.options
    if directive.child("endpoint").options:
        raise http.unsupported_login(plugin, "AWS SigV4")
    if options.get("cloud_id"):
        raise http.unsupported_login(plugin, "an Elastic Cloud ID")

    urls = options.get("hosts") or options.get("host", "localhost")
    port = _port(reader, options.get("port"), default=9200)
    uses_tls = reader.value(options.get("scheme"), role="tuning") == "https"
    api_key = reader.value(options.get("api_key"), role="password")
    http.record_secrets(reader, api_key)
    has_whole_url = any("://" in reader.value(url, role="host") for url in listed(urls))
    return http.HttpOutput(
        kind="opensearch",
        urls=urls,
        url_role="host",
        port=None if has_whole_url else port,  # A whole URL without a port has that of its scheme.
        tls=uses_tls,
        tls_files=tls_settings(options, "ca_file", "client_cert", "client_key"),
        token=http.Token("ApiKey", http.in_base64(api_key)) if api_key else None,
    )


def _splunk_output(reader: Reader, options: Options) -> http.HttpOutput:
    return http.HttpOutput(
        kind="splunk",
        urls=options.get("hec_host"),
        url_role="host",
        port=_port(reader, options.get("hec_port"), default=8088),
        tls=reader.value(options.get("protocol"), role="tuning") != "http",
        tls_files=tls_settings(options, "ca_file", "client_cert", "client_key"),
        token=http.Token("Splunk", options.get("hec_token")),
    )


def _port(reader: Reader, raw: RawValue, default: int) -> int | None:
    return reader.port(reader.value(raw, role="port"), default)


def read_kafka_output(reader: Reader, plugin: Text, directive: Directive, route: str) -> None:
    """Add an output of the Kafka plugins to the reader's settings."""
    options = directive.options
    output = kafka.KafkaOutput(
        place=plugin,
        brokers=options.get("brokers") or Text("localhost:9092", plugin.where),
        topics=_possible_topics(reader, directive),
        user=options.get("username"),
        password=options.get("password"),
        route=route,
        acks=options.get("required_acks"),
    )
    _apply_security(reader, output, options)
    if "rdkafka_options" in options:
        kafka.apply_librdkafka_options(reader, output, _parse_hash(options["rdkafka_options"]))
    kafka.add_output(reader, output)


def _possible_topics(reader: Reader, output: Directive) -> list[Text]:
    """Return the topic that an output names, and `*` if a line can bring its own."""
    options = output.options
    raw_topic = options.get("topic") or options.get("default_topic")
    topic = kafka.topic_with_wildcards(reader, raw_topic, _COMPUTED_TOPIC_PART)
    if not topic:
        return [_ANY_TOPIC]
    if "topic" in options:  # Unlike `default_topic`, this applies to every line.
        return [topic]

    chunk_keys = output.child("buffer").argument  # An example is `<buffer topic,tag>`.
    lines_name_topic = "topic_key" in options or "topic" in chunk_keys
    return [topic, _ANY_TOPIC] if lines_name_topic else [topic]


def _apply_security(reader: Reader, output: kafka.KafkaOutput, options: Options) -> None:
    if reader.value(options.get("principal")):
        raise kafka.unsupported_login(options["principal"], "Kerberos")
    if any(key.startswith(("aws_msk", "sasl_aws_msk")) for key in options):
        raise kafka.unsupported_login(output.place, "MSK IAM")

    if reader.value(output.user, role="user"):
        output.mechanism = "PLAIN"
        if scram := reader.value(options.get("scram_mechanism"), role="tuning"):
            output.mechanism = Text(f"SCRAM-SHA-{scram.removeprefix('sha')}", scram.where)

    ca = reader.values(options.get("ssl_ca_cert"), role="file")
    certificate = reader.values(options.get("ssl_client_cert"), role="file")
    key = reader.values(options.get("ssl_client_cert_key"), role="file")
    output.tls_files = {"ca": ca, "certificate": certificate, "key": key}
    output.tls = bool(ca or certificate) or reader.flag(options.get("ssl_ca_certs_from_system"))


def _parse_hash(raw: Text) -> dict[str, Text]:
    """Parse a hash, which is JSON or a list such as "a:1,b:2"."""
    if raw.startswith("{"):
        try:
            entries = section(json.loads(raw))
        except (ValueError, RecursionError):
            raise mistake(raw, "this hash is not valid JSON", "correct it") from None
    else:
        parts = (entry.partition(":") for entry in raw.split(","))
        entries = {key: value for key, _, value in parts}
    return {key.strip(): Text(str(value).strip(), raw.where) for key, value in entries.items()}

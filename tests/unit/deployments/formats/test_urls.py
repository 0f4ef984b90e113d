"""Generated addresses are parsed into their parts, and are found in the text of any config."""

from urllib.parse import quote

import numpy as np
import pytest

from lab.core.errors import Refused
from lab.deployments.formats.text import Text
from lab.deployments.formats.urls import Url, parse_url, urls_in

PATHS = {
    "/loki/api/v1/push": "loki",
    "/insert/loki/api/v1/push?_msg_field=log": "loki",
    "/logs/_bulk": "opensearch",
    "/otlp/v1/logs": "otlp-http",
    "/services/collector/event": "splunk",
    "/insert/jsonline": "json",
    "/api/v1/push": None,
    "/insert/0/prometheus/api/v1/write": None,
    "/v1/traces": None,
}
LINES = [
    '  url = "{}"',
    "  - url: {}",
    "url: '{}' # old",
    'http(url("{}"));',
    "--client.url={}",
    "hosts: [{}]",
    "{{url: {}, a: b}}",
]


def generated_urls(count):
    chance = np.random.default_rng(87)
    for _ in range(count):
        name = ".".join(
            "".join(chance.choice([*"abcXYZ"], chance.integers(1, 9)))
            for _ in range(chance.integers(1, 4))
        )
        host = chance.choice([name, f"10.{chance.integers(256)}.0.{chance.integers(256)}"])
        port, tls, path = (
            chance.choice([None, chance.integers(1, 65535)]),
            bool(chance.integers(2)),
            chance.choice([*PATHS]),
        )
        password = "".join(chance.choice([*"ab:/@#?% é'"], chance.integers(9)))
        login = f"me:{quote(password, safe='')}@" if password else ""
        text = f"http{'s' * tls}://{login}{host}{f':{port}' if port else ''}{path}"
        yield (
            text,
            Url(host.lower(), port, tls, path, "me" if password else "", password),
            chance.choice(LINES),
        )


def test_generated_url_is_found_and_parsed():
    for text, url, line in generated_urls(500):
        assert list(urls_in(Text(line.format(text)))) == [text]
        assert (parse_url(text), url.kind) == (url, PATHS[url.path])
        assert [
            found
            for sign in ("#", "  //")
            for found in urls_in(Text(f"{sign} {line.format(text)}"))
        ] == []


def test_damaged_url_is_parsed_or_refused_without_its_password():
    chance, errors = np.random.default_rng(87), []
    for _ in range(3000):
        text = "https://me:planted@store.example:9200/a"
        for _ in range(chance.integers(1, 3)):
            start = chance.integers(len("https://me:planted@"), len(text) + 1)
            text = (
                text[:start]
                + chance.choice([*":/@[]?#. \n\1é٣-_*", "", "99999"])
                + text[start + chance.integers(4) :]
            )
        try:
            url = parse_url(text)
            assert url.host.isascii()
            assert url.port is None or 0 < url.port < 65536
        except Refused as error:
            errors.append(str(error))
    assert 0 < len(errors) < 3000
    assert "planted" not in "".join(errors)


@pytest.mark.parametrize(
    "text",
    [
        "localhost:1",
        "a.localhost",
        "127.1",
        "0.0.0.0:4317",
        "[::1]:80",
        "1.2.3.999",
        "a:0",
        "ftp://a",
        "",
    ],
)
def test_address_that_cannot_lead_to_the_lab_is_refused(text):
    with pytest.raises(Refused):
        parse_url(text)


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ('endpoint = "hub:4317"', ["hub:4317"]),
        ("endpoint: ${POD_IP}:4317", []),
        ("port: 9200", []),
        ("image: team/app:9200.1", []),
    ],
)
def test_address_without_a_scheme_is_found_by_its_port(line, found):
    assert list(urls_in(Text(line))) == found

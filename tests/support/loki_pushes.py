"""Defines the pushes with which the Loki stand-in is compared to Loki.

`python -m tests.support.loki_pushes URL` sends them to an empty Loki with the config tests/support/loki.yaml, and prints
docs/shippers/results/loki.csv. Each case has its own tenant.
"""

import csv
import json
import sys
import urllib.error
import urllib.parse
import urllib.request

import cramjam

from lab.adapters.clock import SystemClock

JSON, PROTOBUF = "application/json", "application/x-protobuf"
HOUR_S, DAY_S, KIB = 3600, 86400, 1024
FLUSH_S = 30


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number, value):
    return (
        varint(number << 3) + varint(value)
        if isinstance(value, int)
        else varint(number << 3 | 2) + varint(len(value)) + value
    )


def numbered(count):
    return {f"name{number}": "x" for number in range(count)}


def push_builders(now_s):
    """Return the functions that build pushes. An entry has its age in seconds, its line and its metadata."""

    def stream(*entries, **labels):
        return {
            "stream": labels or {"job": "a"},
            "values": [[str((now_s - age_s) * 10**9), *rest] for age_s, *rest in entries],
        }

    def together(*streams):
        return JSON, json.dumps({"streams": streams}).encode()

    def push(*entries, **labels):
        return together(stream(*entries, **labels))

    def protobuf(*entries, labels=b'{job="a"}'):
        body = b"".join(
            field(2, field(1, field(1, now_s - age_s)) + field(2, line.encode()))
            for age_s, line in entries
        )
        return PROTOBUF, bytes(cramjam.snappy.compress_raw(field(1, field(1, labels) + body)))

    def large(count, first=0):
        return protobuf(*((1, f"{number:0{100 * KIB}}") for number in range(first, first + count)))

    return stream, together, push, protobuf, large


def cases(now_s):
    """Return the pushes of each case, as pairs of content type and body."""
    return cases_of_order_and_time(now_s) | cases_of_size_and_form(now_s)


def cases_of_order_and_time(now_s):
    _, _, push, protobuf, _ = push_builders(now_s)
    one, two, three = (3, "one"), (2, "two"), (1, "three")
    return {
        "three lines as JSON": [push(one, two, three)],
        "three lines as protobuf": [protobuf(one, two, three)],
        "an empty line": [push((1, ""))],
        "lines out of order": [push(three), push(one, two)],
        "a line 59 minutes behind its stream": [push(one), push((HOUR_S - 60, "late"), two)],
        "a line 61 minutes behind its stream": [push(one), push((HOUR_S + 60, "late"), two)],
        "a line 61 minutes behind an earlier one of its push": [push(one, (HOUR_S + 60, "late"))],
        "a line 61 minutes behind a later one of its push": [push((HOUR_S + 60, "late"), one)],
        "a line 61 minutes behind another stream": [
            push(one),
            push((HOUR_S + 60, "late"), job="b"),
        ],
        "a line 6 days old": [push((6 * DAY_S, "old"))],
        "a line 8 days old": [push((8 * DAY_S, "old"), one)],
        "a line 8 minutes ahead": [push(one, (-480, "early"))],
        "a line 12 minutes ahead": [push(one, (-720, "early"))],
        "a line twice in one push": [push(one, one, two)],
        "a line again after others": [push(one, two, one)],
        "a push twice": [push(one, two, three)] * 2,
        "a push again after newer lines": [protobuf(one, two), protobuf(three), protobuf(one, two)],
        "a push twice whose lines have one time": [push((1, "a"), (1, "b"), (1, "c"))] * 2,
        "a line again with another time": [push(one), push((1, "one"))],
        "a line again with other labels": [push(one), push(one, job="b")],
        "a line again with other metadata": [push((*one, {"id": "1"})), push((*one, {"id": "2"}))],
        "a line again 61 minutes behind its stream": [
            push((HOUR_S + 60, "late")),
            push(one),
            push((HOUR_S + 60, "late")),
        ],
    }


def cases_of_size_and_form(now_s):
    stream, together, push, protobuf, large = push_builders(now_s)
    one, two, three = (3, "one"), (2, "two"), (1, "three")
    return {
        "a line of 256 KiB": [push(one, (2, "x" * 256 * KIB), three)],
        "a line of 256 KiB and one byte": [push(one, (2, "x" * (256 * KIB + 1)), three)],
        "a line of 1 MiB as protobuf": [protobuf(one, (2, "x" * KIB * KIB), three)],
        "only a line of 1 MiB": [protobuf((2, "x" * KIB * KIB))],
        "metadata of 64 KiB": [push(one, (*two, {"id": "x" * (64 * KIB - 2)}))],
        "metadata of 64 KiB and one byte": [push(one, (*two, {"id": "x" * (64 * KIB - 1)}))],
        "128 pairs of metadata": [push(one, (*two, numbered(128)))],
        "129 pairs of metadata": [push(one, (*two, numbered(129)))],
        "no label": [together({**stream(one), "stream": {}})],
        "no label as protobuf": [protobuf(one, labels=b"{}")],
        "15 labels": [push(one, **numbered(15))],
        "15 labels and service_name": [push(one, service_name="a", **numbered(15))],
        "16 labels beside a valid stream": [together(stream(one, **numbered(16)), stream(two))],
        "a label's value of 2049 bytes beside a valid stream": [
            together(stream(one, job="x" * 2049), stream(two))
        ],
        "a label's name with a dot beside a valid stream": [
            together(stream(one, **{"a.b": "x"}), stream(two))
        ],
        "a label's name with a dot as protobuf": [protobuf(one, labels=b'{a.b="x"}')],
        "no stream": [together()],
        "a stream without lines": [push()],
        "a time that is a number": [
            together({"stream": {"job": "a"}, "values": [[now_s * 10**9, "one"]]})
        ],
        "a body that is not JSON": [(JSON, b"one")],
        "3.9 MiB at once": [large(40)],
        "4.1 MiB at once": [large(42)],
        "6.1 MiB at once": [large(62)],
        "3.9 MiB twice at once": [large(40), large(40, first=40)],
        "5001 streams": [together(*(stream(one, job=str(number)) for number in range(5001)))],
    }


def ask(url, tenant, content_type=JSON, body=None):
    request = urllib.request.Request(
        url, body, {"X-Scope-OrgID": tenant, "Content-Type": content_type}
    )
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


def main(url):
    now_s, table = int(SystemClock().utc().timestamp()), csv.writer(sys.stdout, lineterminator="\n")
    query = urllib.parse.urlencode(
        {
            "query": '{service_name=~".+"}',
            "start": now_s - 9 * DAY_S,
            "end": now_s + HOUR_S,
            "limit": 10_000,
        }
    )
    table.writerow(["pushes", "statuses", "lines"])
    statuses = {
        name: [ask(f"{url}/loki/api/v1/push", str(number), *push)[0] for push in pushes]
        for number, (name, pushes) in enumerate(cases(now_s).items())
    }
    ask(f"{url}/flush", "0", body=b"")  # Queries find old lines only in the store.
    SystemClock().sleep(FLUSH_S)
    for number, name in enumerate(statuses):
        streams = json.loads(ask(f"{url}/loki/api/v1/query_range?{query}", str(number))[1])["data"][
            "result"
        ]
        table.writerow(
            [
                name,
                " ".join(map(str, statuses[name])),
                sum(len(stream["values"]) for stream in streams),
            ]
        )


if __name__ == "__main__":
    main(*sys.argv[1:])

"""Tests the parsers of the shippers' own metrics."""

from hypothesis import given, settings
from hypothesis import strategies as st

from lab.shippers.metrics import METRICS, parse_metrics

DROPPED = "fluentbit_output_dropped_records_total"


def test_counters_are_summed_over_labels_and_a_damaged_line_is_skipped():
    lines = [
        f"# TYPE {DROPPED} counter",
        DROPPED + '{name="a"} 7 1700000000000',
        DROPPED + '{name="x',
        DROPPED + " 2",
        "other 5",
    ]
    assert parse_metrics("fluent-bit", "\r\n".join(lines)) == {DROPPED: 9}


def test_collectors_counter_has_one_name_with_and_without_its_suffix():
    name = "otelcol_exporter_send_failed_log_records"
    assert (
        parse_metrics("otel-collector", f"{name}_total 3")
        == parse_metrics("otel-collector", f"{name} 3")
        == {name: 3}
    )


def test_lines_that_a_filter_drops_are_no_loss():
    name = "vector_component_discarded_events_total"
    assert parse_metrics(
        "vector", f'{name}{{intentional="true"}} 90\n{name}{{intentional="false"}} 1'
    ) == {name: 1}


def test_counters_that_vector_has_not_created_yet_are_zero():
    assert (
        parse_metrics("vector", 'vector_build_info{version="0.56.0"} 1')[
            "vector_component_discarded_events_total"
        ]
        == 0
    )
    assert parse_metrics("vector", "404 page not found") == {}


def test_only_warnings_and_errors_of_fluent_bits_own_log_are_counted():
    name = "fluentbit_logger_logs_total"
    text = "\n".join(
        f'{name}{{message_type="{kind}"}} {count}'
        for kind, count in {"info": 40, "warn": 361, "error": 2}.items()
    )
    assert parse_metrics("fluent-bit", text) == {name: 363}


def test_filebeats_json_is_read_by_path():
    text = '{"libbeat": {"output": {"events": {"dropped": 1, "failed": "x"}}, "pipeline": 3}}'
    assert parse_metrics("filebeat", text) == {"libbeat.output.events.dropped": 1}


@settings(max_examples=150, derandomize=True, deadline=None)
@given(
    st.sampled_from([*METRICS, "syslog-ng"]),
    st.sampled_from(["", DROPPED, '{"libbeat":']),
    st.text('{}"=,\\ \n#1e.aN[]:'),
)
def test_parser_never_crashes_on_random_input(program, start, rest):
    assert set(parse_metrics(program, start + rest)) <= {DROPPED}

"""Tests the standard metrics in the export and in `/metrics`."""

from lab.history.events import Event
from lab.report.exports.openmetrics import openmetrics_text, prometheus_text
from lab.report.exports.standard_metrics import standard_metrics_over_time
from lab.report.serve.live_metrics import LiveMetrics


def scrape(at_s, job, interval_s, changed=(), gone=()):
    fields = {"target": {"job": job}, "interval_s": interval_s, "changed": changed, "gone": gone}
    return Event(0, at_s, "target_scrape", None, fields)


SCRAPES = [
    scrape(1.0, "vault", 10, [["up", {}, 1], ["vault_core_active", {}, 1]]),
    scrape(2.0, "kubelet", 30, [["up", {}, 1]]),
    scrape(11.0, "vault", 10),
    scrape(21.0, "vault", 10, [["up", {}, 0]], [["vault_core_active", {}]]),
]


def sample_lines(text):
    return [line for line in text.decode().splitlines() if not line.startswith(("#", "cascade_"))]


def test_the_export_repeats_unchanged_values_and_keeps_gaps():
    assert sample_lines(openmetrics_text(standard_metrics_over_time(SCRAPES, 1000.0))) == [
        'up{job="kubelet"} 1.0 1002.0',
        'up{job="vault"} 1.0 1001.0',
        'up{job="vault"} 1.0 1011.0',
        'up{job="vault"} 0.0 1021.0',
        'vault_core_active{job="vault"} 1.0 1001.0',
        'vault_core_active{job="vault"} 1.0 1011.0',
    ]


def test_live_metrics_have_the_latest_scrapes_and_date_the_rare_ones():
    header = {"experiment": {"name": "e"}, "started_utc": "1970-01-01T00:16:40+00:00"}
    metrics = LiveMetrics("run")
    metrics.observe([Event(0, 0.0, "run", None, header), *SCRAPES])

    assert sample_lines(prometheus_text(metrics.metric_families())) == [
        'up{job="kubelet"} 1.0 1002000',
        'up{job="vault"} 0.0',
    ]


def test_kafkas_offset_is_dated_so_that_its_rate_is_right():
    metrics = LiveMetrics("run")
    metrics.observe([scrape(3.0, "kafka", 10, [["kafka_topic_partition_current_offset", {}, 7]])])

    lines = sample_lines(prometheus_text(metrics.metric_families()))
    assert lines == ['kafka_topic_partition_current_offset{job="kafka"} 7.0 3000']


def test_a_replay_keeps_the_age_of_a_heartbeat():
    header = {"experiment": {"name": "e"}, "started_utc": "1970-01-01T00:16:40+00:00"}
    renewal = scrape(10.0, "state", 5, [["kube_lease_renew_time", {}, 1007]])
    metrics = LiveMetrics("run")
    metrics.observe([Event(0, 0.0, "run", None, header), renewal], replayed_at_s=5000.0)

    lines = sample_lines(prometheus_text(metrics.metric_families()))
    assert lines == ['kube_lease_renew_time{job="state"} 4997.0']

"""Tests which fixes the Collector's configs get, and what they change."""

import pytest

from lab.deployments.formats.tree import ConfigEdit
from lab.shippers.fixes.edits import edits_of, longest_outage
from tests.support.fix_rule_inputs import ALL, POD_LOGS, STATE, collector, deploy

OTLP = {"endpoint": "otlp.example:4317"}
ON_NODE = {
    "extensions": {"file_storage/own": {"directory": "/data"}},
    "service": {"extensions": ["file_storage/own"]},
}


def shipper(folder, config, **options):
    return deploy(folder, "otel-collector", config, **options)


def test_only_the_batch_processor_is_removed_and_the_note_names_it(tmp_path):
    original = shipper(
        tmp_path, collector(processors=["memory_limiter", "batch/logs", "transform/mask"])
    )
    assert original.fixed(ALL).tree()["service"]["pipelines"]["logs"]["processors"] == [
        "memory_limiter",
        "transform/mask",
    ]
    assert "`batch/logs`" in original.fixes()["batch-in-queue"].note


def test_the_batch_processor_stays_for_an_exporter_that_the_lab_does_not_know(tmp_path):
    fixed = shipper(tmp_path, collector(exporters={"otlp": OTLP, "datadog": {}})).fixed().tree()
    assert fixed["service"]["pipelines"]["logs"]["processors"] == ["batch"]
    assert fixed["exporters"]["datadog"] == {}
    assert fixed["exporters"]["otlp"]["sending_queue"]["batch"]["max_size"] < 4 * 2**20


def test_lines_are_followed_through_connectors_and_no_further(tmp_path):
    config = {
        "receivers": {
            "file_log/pods": {"include": [POD_LOGS]},
            "filelog/audit": {"include": ["/var/log/audit.log"]},
        },
        "connectors": {"forward": {}},
        "exporters": {"otlp/pods": dict(OTLP), "otlp/audit": dict(OTLP)},
        "service": {
            "pipelines": {
                "logs/out": {"receivers": ["forward"], "exporters": ["otlp/pods"]},
                "logs/in": {"receivers": ["file_log/pods"], "exporters": ["forward"]},
                "logs/audit": {"receivers": ["filelog/audit"], "exporters": ["otlp/audit"]},
            }
        },
    }
    edits = [
        edit
        for edit in edits_of(shipper(tmp_path, config).usable(ALL).values())
        if isinstance(edit, ConfigEdit)
    ]
    assert {edit.path[1] for edit in edits} == {
        "file_log/pods",
        "otlp/pods",
        "file_storage",
        "extensions",
    }


def test_each_edit_goes_into_the_file_whose_value_wins(tmp_path):
    files = {
        "main.yaml": collector(
            exporters={"otlp": "${file:/config/otlp.yaml}"}, receiver={"start_at": "beginning"}
        ),
        "main-prod.yaml": {"receivers": {"filelog": {"start_at": "end"}}},
        "otlp.yaml": OTLP,
    }
    fixed = shipper(tmp_path, files).fixed(ALL)
    trees = {file.path: fixed.tree(index) for index, file in enumerate(fixed.config.files)}
    assert trees["/config/main-prod.yaml"]["receivers"]["filelog"]["start_at"] == "beginning"
    assert trees["/config/otlp.yaml"]["retry_on_failure"]["max_elapsed_time"] == 0
    assert not fixed.usable(ALL)


def test_without_choices_the_state_is_in_an_empty_dir_and_no_file_is_sent_again(tmp_path):
    original = shipper(tmp_path, collector())
    fixed = original.fixed()
    assert fixed.config.container.mount_of(fixed.config.settings.state_folders[0])[2][
        "emptyDir"
    ] == {"sizeLimit": "2Gi"}
    assert "start_at" not in fixed.tree()["receivers"]["filelog"]
    assert "securityContext" not in fixed.config.container.spec
    assert {fix.choices for fix in original.fixes().values()} == {
        (),
        *((choice,) for choice in ("root", "alpha-gate", "old-protocol", "resend")),
    }


def test_root_moves_the_state_to_the_node_also_after_an_earlier_fix(tmp_path):
    config = shipper(tmp_path, collector()).fixed().fixed(["root"]).config
    assert (
        config.container.node_path(config.settings.state_folders[-1])
        == "/var/lib/log-shipper/logging/agent"
    )
    assert config.container.spec["securityContext"] == {"runAsUser": 0}


def test_an_existing_storage_is_reused_and_gets_compaction(tmp_path):
    original = shipper(tmp_path, collector(**ON_NODE), **STATE)
    assert all(isinstance(edit, ConfigEdit) for edit in edits_of(original.usable().values()))
    fixed = original.fixed().tree()
    compaction = {"on_rebound": True, "directory": "/data"}
    assert fixed["extensions"] == {
        "file_storage/own": {"directory": "/data", "compaction": compaction, "fsync": True}
    }
    assert (
        fixed["receivers"]["filelog"]["storage"]
        == fixed["exporters"]["kafka"]["sending_queue"]["storage"]
        == "file_storage/own"
    )


def test_the_queue_has_a_limit_in_bytes_that_fits_its_place(tmp_path):
    def exporter(*names):
        return shipper(tmp_path, collector()).fixed((), *names).tree()["exporters"]["kafka"]

    assert exporter("endless-retries")["sending_queue"] == {
        "block_on_overflow": True,
        "sizer": "bytes",
        "queue_size": 64_000_000,
    }
    assert exporter()["sending_queue"]["queue_size"] == 1_000_000_000
    assert "retry_on_failure" not in exporter("disk-queue")


def test_better_values_stay(tmp_path):
    queue = {
        "storage": "file_storage/own",
        "block_on_overflow": True,
        "sizer": "bytes",
        "queue_size": 5_000_000_000,
    }
    kafka = {
        "brokers": ["b.example:9092"],
        "protocol_version": "2.1.0",
        "retry_on_failure": {"max_elapsed_time": "0s"},
    }
    kafka["sending_queue"] = queue | {"batch": {"min_size": 1, "max_size": 800_000}}
    receiver = {
        "storage": "file_storage/own",
        "operators": [{"type": "container", "max_log_size": "600KiB"}],
    }
    original = shipper(
        tmp_path, collector(receiver, {"kafka": kafka}, processors=(), **ON_NODE), **STATE
    )
    assert list(original.fixes(ALL)) == ["synchronous-reading"]


def test_a_receiver_that_resends_gets_offsets_only_with_the_gate(tmp_path):
    original = shipper(tmp_path, collector({"start_at": "beginning"}))
    assert "keep-offsets" not in original.fixes(["root"])
    assert original.fixes(ALL)["keep-offsets"].choices == ("root", "alpha-gate")


def test_own_operators_are_not_changed(tmp_path):
    fix = shipper(
        tmp_path, collector({"operators": [{"type": "regex_parser", "regex": "^(?P<time>[^ ]+)"}]})
    ).fixes()["join-long-lines"]
    assert (fix.edits, "container" in fix.note) == ((), True)


@pytest.mark.parametrize(
    ("tag", "keys", "needed"),
    [
        ("0.110.0", {"storage", "queue_size"}, "0.96.0"),
        ("0.123.0", {"storage", "queue_size", "block_on_overflow"}, "0.123.0"),
        ("0.130.0", {"storage", "queue_size", "block_on_overflow", "sizer", "batch"}, "0.130.0"),
        ("latest", {"storage", "queue_size", "block_on_overflow", "sizer", "batch"}, "0.130.0"),
    ],
)
def test_the_tag_chooses_the_settings_of_the_queue(tmp_path, tag, keys, needed):
    original = shipper(
        tmp_path,
        collector(exporters={"otlp": OTLP}),
        container={"image": f"otel/opentelemetry-collector-contrib:{tag}"},
    )
    queue = original.fixed().tree()["exporters"]["otlp"]["sending_queue"]
    assert (set(queue), original.fixes()["disk-queue"].version_min) == (keys, needed)
    assert "flush_timeout" in queue.get("batch", ["flush_timeout"])


def test_the_queue_takes_over_the_limit_of_the_batch_processor(tmp_path):
    config = collector(exporters={"otlp": OTLP})
    config["processors"]["batch"] = {
        "send_batch_size": 100,
        "send_batch_max_size": 200,
        "timeout": "5s",
    }
    batch = shipper(tmp_path, config).fixed().tree()["exporters"]["otlp"]["sending_queue"]["batch"]
    assert batch == {"sizer": "items", "min_size": 100, "max_size": 200, "flush_timeout": "5s"}


def test_a_queue_that_the_user_limits_keeps_its_size_and_the_size_of_its_requests(tmp_path):
    exporter = OTLP | {
        "sending_queue": {"queue_size": 5000},
        "retry_on_failure": {"max_elapsed_time": "2m"},
    }
    original = shipper(tmp_path, collector(exporters={"otlp": exporter}))
    fixed = original.fixed().tree()
    assert (
        fixed["exporters"]["otlp"]["sending_queue"]["queue_size"],
        fixed["service"]["pipelines"]["logs"]["processors"],
    ) == (
        5000,
        ["batch"],
    )
    assert longest_outage(list(original.usable().values()), 100_000).seconds == 120


def test_one_of_two_exporters_never_stops_the_reading(tmp_path):
    fixed = (
        shipper(tmp_path, collector(exporters={"otlp/a": dict(OTLP), "otlp/b": dict(OTLP)}))
        .fixed(ALL)
        .tree()
    )
    assert "block_on_overflow" not in str(fixed)
    assert "retry_on_failure" not in fixed["receivers"]["filelog"]


def test_each_signal_counts_as_a_queue(tmp_path):
    config = collector(exporters={"otlp": OTLP})
    config["receivers"]["otlp"] = {}
    config["service"]["pipelines"] |= {
        signal: {"receivers": ["otlp"], "exporters": ["otlp"]} for signal in ("metrics", "traces")
    }
    fix = shipper(tmp_path, config).fixes()["disk-queue"]
    assert fix.edits[-1].source == {"emptyDir": {"sizeLimit": "6Gi"}}
    assert "metrics and traces" in fix.note


def test_elasticsearch_retries_an_unavailable_server_for_an_hour(tmp_path):
    original = shipper(
        tmp_path, collector(exporters={"elasticsearch": {"endpoint": "http://es.example:9200"}})
    )
    exporter = original.fixed().tree()["exporters"]["elasticsearch"]
    assert (503 in exporter["retry"]["retry_on_status"], exporter["timeout"]) == (True, "1h")
    assert longest_outage(list(original.usable().values()), 100_000).seconds == 3600


@pytest.mark.parametrize("tag", ["0.129.0", "0.147.0", "0.148.0"])
def test_elasticsearch_gets_its_fixes_only_in_a_version_whose_retries_work(tmp_path, tag):
    config = collector(exporters={"elasticsearch/logs": {"endpoint": "http://es.example:9200"}})
    fixes = shipper(
        tmp_path, config, container={"image": f"otel/opentelemetry-collector-contrib:{tag}"}
    ).fixes()
    for name in ("endless-retries", "disk-queue", "batch-in-queue"):
        assert (fixes[name].version_min, bool(fixes[name].edits)) == ("0.148.0", tag == "0.148.0")


@pytest.mark.parametrize(
    ("queue", "lines_max", "least"),
    [
        ({"sizer": "items", "queue_size": 5000}, 10_000, 5000),
        ({"sizer": "items"}, 10_000, 1000),
        ({"sizer": "bytes", "queue_size": 500_000}, 0, 500_000),
    ],
)
def test_the_smallest_batch_fits_into_the_queue(tmp_path, queue, lines_max, least):
    config = collector(exporters={"otlp": OTLP | {"sending_queue": queue}})
    config["processors"]["batch"] = {"send_batch_max_size": lines_max}
    assert (
        shipper(tmp_path, config)
        .fixed((), "batch-in-queue")
        .tree()["exporters"]["otlp"]["sending_queue"]["batch"]["min_size"]
        == least
    )


def test_a_queue_that_counts_items_goes_on_disk_only_in_a_version_that_can_count_them_there(
    tmp_path,
):
    config = collector(
        exporters={"otlp": OTLP | {"sending_queue": {"sizer": "items", "queue_size": 5000}}}
    )
    fix = shipper(
        tmp_path, config, container={"image": "otel/opentelemetry-collector-contrib:0.125.0"}
    ).fixes()["disk-queue"]
    assert (fix.edits, fix.version_min) == ((), "0.130.0")


def test_a_limit_that_repeats_the_default_is_no_choice(tmp_path):
    exporter = OTLP | {
        "sending_queue": {"queue_size": 1000},
        "retry_on_failure": {"max_elapsed_time": "5m"},
    }
    fixed = (
        shipper(tmp_path, collector(exporters={"otlp": exporter}))
        .fixed()
        .tree()["exporters"]["otlp"]
    )
    assert (fixed["retry_on_failure"]["max_elapsed_time"], fixed["sending_queue"]["sizer"]) == (
        0,
        "bytes",
    )

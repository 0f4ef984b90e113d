"""Tests which fixes Fluent Bit's configs get, and what they change."""

import pytest

from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.writer_pods import WriterPods
from lab.shippers.fixes.edits import AddVolume, edits_of, longest_outage, untested_of
from tests.support.fix_rule_inputs import ALL, STATE, deploy, fluent_bit

LOKI = {"name": "loki", "host": "loki.example"}
CLASSIC = {
    "main.conf": "@SET scan=1\n[SERVICE]\n    Flush 1\n@INCLUDE inputs.conf\n@INCLUDE outputs.conf\n",
    "inputs.conf": (
        "[INPUT]\n    Name tail\n    Path /var/log/audit.log\n    Tag audit\n    Read_from_Head true\n    DB /var/log/audit.db\n"
        "[INPUT]\n    Name Tail\n    Path /var/log/containers/*.log\n    Tag kube.*\n    Refresh_Interval ${scan}\n    Mem_Buf_Limit 5MB\n"
    ),
    "outputs.conf": (
        "[OUTPUT]\n    Name es\n    Match audit\n    Host audit.example\n"
        "[OUTPUT]\n    Name es\n    Match kube.*\n    Host es.example\n    Retry_Limit False\n"
    ),
}


def shipper(folder, config, **options):
    return deploy(folder, "fluent-bit", config, **options)


def test_only_the_input_for_pod_logs_and_its_outputs_are_edited(tmp_path):
    fixes = shipper(tmp_path, CLASSIC).usable()
    assert list(fixes) == ["keep-offsets", "disk-buffer", "join-long-lines"]
    places = {
        (edit.file, *edit.path[:-1])
        for edit in edits_of(fixes.values())
        if isinstance(edit, ConfigEdit)
    }
    assert places == {
        ("/config/main.conf", "service"),
        ("/config/inputs.conf", "pipeline", "inputs", 1),
        ("/config/outputs.conf", "pipeline", "outputs", 1),
    }


@pytest.mark.parametrize(
    ("tail", "output", "name"),
    [
        ({"Read_From_Head": "On"}, {}, "keep-offsets"),
        ({"readFromHead": True}, {}, "keep-offsets"),
        ({"refresh_interval": "0.5"}, {}, "frequent-scan"),
        ({"multiline.parser": ["docker", "cri"]}, {}, "join-long-lines"),
        ({}, {"Retry_Limit": False}, "endless-retries"),
        ({}, {"retry_limit": "NO_LIMITS"}, "endless-retries"),
    ],
)
def test_each_spelling_of_a_good_value_is_understood(tmp_path, tail, output, name):
    assert set(shipper(tmp_path, fluent_bit({}, LOKI)).fixes()) - set(
        shipper(tmp_path, fluent_bit(tail, LOKI | output)).fixes()
    ) == {name}


def test_endless_retries_get_a_limit_in_memory_or_on_disk(tmp_path):
    in_memory = shipper(tmp_path, fluent_bit({}, LOKI)).fixed((), "endless-retries").tree()
    assert in_memory["pipeline"]["inputs"][0]["mem_buf_limit"] == "32M"
    config = fluent_bit(
        {"storage.type": "filesystem"},
        LOKI,
        outputs=[{"name": "stdout", "match": "*"}],
        service={"storage.path": "/data"},
    )
    on_disk = shipper(tmp_path, config, **STATE).fixed((), "endless-retries").tree()
    assert [
        output.get("storage.total_limit_size") for output in on_disk["pipeline"]["outputs"]
    ] == ["1G", None]


def test_another_input_without_a_limit_is_named(tmp_path):
    config = fluent_bit({}, LOKI | {"match": "*"}, inputs=[{"name": "systemd", "tag": "host.*"}])
    assert "(systemd)" in shipper(tmp_path, config).fixes()["endless-retries"].note


@pytest.mark.parametrize(("storage_type", "expected"), [("filesystem", False), ("memory", True)])
def test_variables_decide_whether_the_buffer_is_on_disk(tmp_path, storage_type, expected):
    tail = {"storage.type": "${TYPE}", "db": "${STORAGE_PATH}/tail.db"}
    config = fluent_bit(
        tail, LOKI, env={"STORAGE_PATH": "/data"}, service={"storage.path": "${STORAGE_PATH}"}
    )
    fixes = shipper(tmp_path, config, set_values=[f"TYPE={storage_type}"], **STATE).usable()
    assert ("disk-buffer" in fixes) == expected
    assert not {edit.path[-1] for edit in edits_of(fixes.values())} & {"db", "storage.path"}


def test_state_gets_its_own_volume_unless_the_pod_has_one(tmp_path):
    volume = shipper(tmp_path, fluent_bit()).fixes()["disk-buffer"].edits[-1]
    assert volume.source["hostPath"]["path"] == "/var/lib/log-shipper/logging/agent"
    reused = shipper(tmp_path, fluent_bit(), **STATE)
    assert not any(isinstance(edit, AddVolume) for edit in edits_of(reused.usable().values()))
    assert reused.fixed().config.settings.state_files[0] == "/data/tail.db"


def test_two_inputs_get_their_own_offsets(tmp_path):
    config = fluent_bit(
        inputs=[{"name": "tail", "path": "/var/log/containers/*_lab_*.log", "tag": "kube.*"}]
    )
    assert (
        len(
            {
                source["db"]
                for source in shipper(tmp_path, config).fixed().tree()["pipeline"]["inputs"]
            }
        )
        == 2
    )


def test_offsets_are_removed_only_for_kafka_and_only_with_resend(tmp_path):
    def has_offsets(output, allowed):
        config = fluent_bit({"DB": "/var/log/flb.db"}, output)
        return "DB" in shipper(tmp_path, config).fixed(allowed).tree()["pipeline"]["inputs"][0]

    assert [has_offsets(None, ()), has_offsets(None, ALL), has_offsets(LOKI, ALL)] == [
        True,
        False,
        True,
    ]
    assert shipper(tmp_path, fluent_bit()).fixes()["resend-after-restart"].choices == ("resend",)


def test_a_user_other_than_root_gets_an_empty_dir_unless_root_is_allowed(tmp_path):
    other = shipper(
        tmp_path,
        fluent_bit({}, LOKI),
        pod={"securityContext": {"runAsUser": 1000, "runAsNonRoot": True}},
    )
    assert other.usable()["disk-buffer"].edits[-1].source == {"emptyDir": {"sizeLimit": "2Gi"}}
    assert other.fixes()["keep-offsets"].choices == ("root",)
    assert other.fixed(["root"]).config.container.spec["securityContext"] == {
        "runAsUser": 0,
        "runAsNonRoot": False,
    }


def test_lines_are_followed_through_a_rewritten_tag(tmp_path):
    rewrite = {"name": "rewrite_tag", "match": "kube.*", "rule": "$log .* team.$TAG false"}
    outputs = [
        LOKI | {"match_regex": r"^team\..+"},
        LOKI | {"match": "host.*"},
        LOKI | {"match_regex": "^audit"},
    ]
    pipeline = (
        shipper(tmp_path, fluent_bit(filters=[rewrite], outputs=outputs))
        .fixed(["block-outputs"])
        .tree()["pipeline"]
    )
    assert ["retry_limit" in output for output in pipeline["outputs"]] == [True, True, False, False]
    assert pipeline["filters"][0]["emitter_storage.type"] == "filesystem"


def test_the_parser_stays_if_a_filter_uses_its_field(tmp_path):
    mask = {"name": "modify", "match": "*", "remove": "message"}
    assert (
        not shipper(tmp_path, fluent_bit({"parser": "cri"}, filters=[mask]))
        .fixes()["join-long-lines"]
        .edits
    )
    assert shipper(tmp_path, fluent_bit({"parser": "cri"})).fixes()["join-long-lines"].edits


def test_losses_without_a_setting_depend_on_the_destination(tmp_path):
    def scenarios(output):
        return {
            name
            for fix in shipper(tmp_path, fluent_bit({}, output)).fixes().values()
            if not fix.edits
            for name in fix.scenarios
        }

    assert scenarios({"name": "es", "host": "es.example"}) == {
        "bulk-fails-in-part",
        "field-changes-type",
    }
    assert "topic-recreated" in scenarios(None)
    assert not scenarios(LOKI)
    assert scenarios({"name": "opensearch", "host": "es.example"}) == {"field-changes-type"}


def test_a_buffer_on_disk_keeps_room_for_retries(tmp_path):
    tree = shipper(tmp_path, fluent_bit({}, LOKI)).fixed((), "disk-buffer").tree()
    assert "storage.max_chunks_up" not in tree["service"]
    assert tree["pipeline"]["inputs"][0]["mem_buf_limit"] == "32M"


def test_outputs_that_share_lines_keep_chunks_only_if_the_user_allows_it(tmp_path):
    original = shipper(
        tmp_path,
        fluent_bit({}, LOKI, outputs=[{"name": "http", "host": "audit.example", "match": "*"}]),
    )
    assert set(original.usable(["block-outputs"])) - set(original.usable()) == {
        "endless-retries",
        "disk-buffer",
    }


@pytest.mark.parametrize(
    ("name", "tag", "has_id"),
    [("opensearch", "5.1.1", True), ("es", "3.1.6", True), ("es", "3.1.7", False)],
)
def test_a_bulk_output_gets_limited_retries_and_ids_if_it_repeats_taken_lines(
    tmp_path, name, tag, has_id
):
    original = shipper(
        tmp_path,
        fluent_bit({}, {"name": name, "host": "es.example"}),
        container={"image": f"fluent/fluent-bit:{tag}"},
    )
    (output,) = original.fixed((), "endless-retries").tree()["pipeline"]["outputs"]
    assert (output["retry_limit"], "generate_id" in output) == ("28", has_id)


@pytest.mark.parametrize(
    ("other", "is_capped"),
    [({"retry_limit": 3}, True), ({"retry_limit": 4}, False), ({"retry_limit": False}, False)],
)
def test_the_pauses_stay_if_another_output_would_give_up_sooner_or_make_more_duplicates(
    tmp_path, other, is_capped
):
    config = fluent_bit(
        {},
        LOKI,
        outputs=[{"name": "opensearch", "host": "audit.example", "match": "audit", **other}],
    )
    assert ("scheduler.cap" in shipper(tmp_path, config).fixed().tree()["service"]) == is_capped


def test_own_limits_change_only_if_the_user_allows_it(tmp_path):
    limits = {"retry_limit": "5", "storage.total_limit_size": "50M"}
    original = shipper(tmp_path, fluent_bit({}, LOKI | limits))
    assert limits.items() <= original.fixed().tree()["pipeline"]["outputs"][0].items()
    assert {name for name, fix in original.fixes().items() if "change-limits" in fix.choices} == {
        "endless-retries",
        "disk-buffer-limits",
    }
    assert original.usable(ALL)["disk-buffer"].choices == ("change-limits",)
    assert not limits.items() & original.fixed(ALL).tree()["pipeline"]["outputs"][0].items()


def test_a_limit_that_repeats_the_default_is_no_choice(tmp_path):
    config = fluent_bit({}, LOKI | {"retry_limit": 1}, service={"scheduler.cap": 2000})
    fixed = shipper(tmp_path, config).fixed().tree()
    assert (fixed["pipeline"]["outputs"][0]["retry_limit"], fixed["service"]["scheduler.cap"]) == (
        "no_limits",
        "60",
    )


def test_the_image_of_aws_gets_the_settings_of_its_old_fluent_bit(tmp_path):
    config = fluent_bit({}, {"name": "es", "host": "es.example"})
    original = shipper(tmp_path, config, container={"image": "amazon/aws-for-fluent-bit:2.32.4"})
    assert "generate_id" in original.fixed().tree()["pipeline"]["outputs"][0]
    assert longest_outage(list(original.usable().values()), 100_000).seconds == 51.2


def test_kafkas_batches_stay_below_the_users_message_limit(tmp_path):
    kafka = {"name": "kafka", "brokers": "b.example:9092", "rdkafka.message.max.bytes": 262_144}
    assert (
        shipper(tmp_path, fluent_bit({}, kafka))
        .fixed()
        .tree()["pipeline"]["outputs"][0]["rdkafka.batch.size"]
        == "262144"
    )


@pytest.mark.parametrize(("namespace", "edited"), [("lab", [True, False]), ("shop", [False, True])])
def test_the_writers_namespace_decides_which_output_is_edited(tmp_path, namespace, edited):
    tail = {"path": "/var/log/containers/*.log"}
    config = fluent_bit(
        tail, LOKI | {"match": "kube.*_lab_*"}, outputs=[LOKI | {"match": "kube.*_shop_*"}]
    )
    original = shipper(tmp_path, config).on_terms(writers=WriterPods(namespace))
    assert [
        "retry_limit" in output for output in original.fixed().tree()["pipeline"]["outputs"]
    ] == edited
    other = "shop" if namespace == "lab" else "lab"
    assert f"output loki (kube.*_{other}_*): retry_limit no_limits" in untested_of(
        original.usable().values()
    )


@pytest.mark.parametrize(
    ("tag", "tail", "names", "seconds", "reason"),
    [
        ("5.1.1", {}, (), 409.6, "16,384 chunks"),
        ("3.2.10", {}, (), 51.2, "2,048 chunks"),
        ("latest", {}, (), 51.2, "2,048 chunks"),
        ("5.1.1", {}, (), 409.6, "1,024 open files"),
        ("5.1.1", {"tag": "kube.pods"}, (), 3600, "Loki"),
        ("5.1.1", {}, ("disk-buffer",), 5, "retry_limit"),
    ],
)
def test_the_promised_outage_ends_at_the_first_limit(tmp_path, tag, tail, names, seconds, reason):
    fixes = shipper(
        tmp_path, fluent_bit(tail, LOKI), container={"image": f"fluent/fluent-bit:{tag}"}
    ).usable()
    limit = longest_outage([fixes[name] for name in names or fixes], 100_000)
    assert (limit.seconds, reason in limit.reason) == (seconds, True)

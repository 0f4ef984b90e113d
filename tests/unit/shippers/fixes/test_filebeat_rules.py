"""Tests which fixes Filebeat's configs get, and what they change."""

import pytest

from lab.shippers.fixes.text.yaml_text import parse_yaml
from tests.support.fix_rule_inputs import ALL, POD_LOGS, STATE, deploy, filebeat

TEMPLATE = {
    "type": "filestream",
    "id": "${data.kubernetes.container.id}",
    "paths": ["/var/log/pods/*_${data.kubernetes.pod.uid}/*/*.log"],
}


def shipper(folder, config, **options):
    return deploy(folder, "filebeat", config, **options)


@pytest.mark.parametrize(
    "spell",
    [
        lambda value: {"prospector.scanner.check_interval": value},
        lambda value: {"prospector.scanner": {"check_interval": value}},
        lambda value: {"prospector": {"scanner.check_interval": value}},
        lambda value: {"prospector": {"scanner": {"check_interval": value}}},
    ],
)
def test_a_setting_is_read_and_changed_in_its_own_spelling(tmp_path, spell):
    assert "frequent-scan" not in shipper(tmp_path, filebeat(spell("100ms"))).fixes()
    fixed = shipper(tmp_path, filebeat(spell("10s"))).fixed((), "frequent-scan").tree()
    assert fixed == filebeat(spell("500ms") | {"close.on_state_change.removed": False})


def test_the_queue_on_disk_replaces_the_one_in_memory_and_a_preset(tmp_path):
    output = {"hosts": ["http://es.example:9200"], "preset": "balanced"}
    config = filebeat(
        **{
            "queue.mem.events": 4096,
            "queue.mem.flush": {"timeout": "1s"},
            "output.elasticsearch": output,
        }
    )
    fixed = shipper(tmp_path, config).fixed().tree()
    assert {key: value for key, value in fixed.items() if key.startswith("queue")} == {
        "queue.disk.max_size": "1GB"
    }
    assert fixed["output.elasticsearch"]["preset"] == "custom"


def test_the_data_folder_moves_to_the_node_unless_it_is_there(tmp_path):
    arguments = {"args": ["-c", "/config/main.yaml", "--path.data", "/tmp/data"]}
    config = shipper(tmp_path, filebeat(), container=arguments).fixed(["root"]).config
    assert (
        config.container.node_path(config.settings.state_folders[0])
        == "/var/lib/log-shipper/logging/agent"
    )
    fixes = shipper(tmp_path, filebeat(**{"path.data": "/data"}), **STATE).fixes()
    assert (fixes["disk-queue"].choices, "state-on-node" in fixes) == ((), False)


def test_a_new_fingerprint_needs_resend(tmp_path):
    assert "fingerprint" not in str(shipper(tmp_path, filebeat()).fixed().tree())
    assert (
        shipper(tmp_path, filebeat())
        .fixed(["resend"])
        .tree()["filebeat.inputs"][0]["prospector.scanner.fingerprint.length"]
        == 64
    )


def test_templates_hints_and_input_files_are_edited(tmp_path):
    default = {"type": "container", "paths": [POD_LOGS]}
    provider = {
        "type": "kubernetes",
        "templates": [{"condition.contains.container.image": "nginx", "config": [TEMPLATE]}],
        "hints.enabled": True,
        "hints.default_config": default,
    }
    config = filebeat(
        {"paths": ["/var/log/audit.log"]}, **{"filebeat.autodiscover.providers": [provider]}
    )
    config["filebeat.config.inputs.path"] = "/config/more*.yaml"
    fixed = shipper(
        tmp_path, {"main.yaml": config, "more.yaml": [{"type": "log", "paths": [POD_LOGS]}]}
    ).fixed(ALL)
    (provider,) = fixed.tree()["filebeat.autodiscover.providers"]
    assert provider["templates"][0]["config"][0]["parsers"] == [{"container": {"stream": "all"}}]
    assert provider["hints.default_config"] == default | {"scan_frequency": "500ms"}
    assert parse_yaml(fixed.config.files[1].text)[0]["scan_frequency"] == "500ms"
    assert fixed.tree()["filebeat.inputs"] == config["filebeat.inputs"]


def with_options(folder, *options):
    arguments = [
        "-c",
        "/config/main.yaml",
        *(word for option in options for word in ("-E", option)),
    ]
    return shipper(
        folder, filebeat(**{"path.data": "/data"}), container={"args": arguments}, **STATE
    )


def test_options_of_the_command_line_count_and_are_overridden_there(tmp_path):
    assert "disk-queue" not in with_options(tmp_path, "queue.disk.max_size=10GB").fixes()
    fixed = with_options(tmp_path, "queue.disk.max_size=10MB").fixed(ALL)
    assert (fixed.config.container.spec["args"][-1], fixed.usable(ALL)) == (
        "-E=queue.disk.max_size=1GB",
        {},
    )
    assert (
        "-E queue.mem.events"
        in with_options(tmp_path, "queue.mem.events=100").fixes()["disk-queue"].note
    )


@pytest.mark.parametrize(
    "hints",
    [{"hints.enabled": True}, {"hints": {"enabled": True, "default_config": {"enabled": True}}}],
)
def test_the_built_in_input_of_hints_is_written_out_with_its_edit(tmp_path, hints):
    config = filebeat(**{"filebeat.autodiscover.providers": [{"type": "kubernetes", **hints}]})
    del config["filebeat.inputs"]
    original = shipper(tmp_path, config)
    fixed = original.fixed((), "frequent-scan").config.settings
    assert (fixed.discovery_s, fixed.log_patterns) == (0.5, original.config.settings.log_patterns)
    assert [path.filters.follows_links for path in fixed.log_paths] == [True]


def test_a_version_without_fingerprints_gets_no_shorter_one(tmp_path):
    assert (
        "short-fingerprint"
        not in shipper(
            tmp_path, filebeat(), container={"image": "docker.elastic.co/beats/filebeat:7.17.3"}
        ).fixes()
    )


def test_hints_without_a_default_config_get_a_disk_queue_and_advice_before_version_9(tmp_path):
    provider = {"type": "kubernetes", "hints.enabled": True}
    config = filebeat(**{"filebeat.autodiscover.providers": [provider]})
    del config["filebeat.inputs"]
    original = shipper(tmp_path, config, container={"image": "elastic/filebeat:8.15.0"})

    fixed = original.fixed().tree()
    assert (list(original.usable()), fixed["filebeat.autodiscover.providers"]) == (
        ["disk-queue"],
        [provider],
    )
    [advice] = [fix.note for fix in original.fixes().values() if not fix.edits]
    assert "hints.default_config" in advice


def test_a_template_that_does_not_select_the_writers_is_not_edited(tmp_path):
    template = {"condition": {"equals": {"kubernetes.namespace": "shop"}}, "config": [TEMPLATE]}
    providers = [{"type": "kubernetes", "templates": [template]}]
    original = shipper(tmp_path, filebeat(**{"filebeat.autodiscover.providers": providers}))

    assert original.fixed().tree()["filebeat.autodiscover.providers"] == providers
    assert original.fixes()["frequent-scan"].untested

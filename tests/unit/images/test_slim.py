"""Tests that unused backends and plugins are removed from the source of Vault, Consul and Filebeat."""

from lab.images.slim import (
    BEATS,
    BEATS_PLUGIN_LIST_FILES,
    KEPT_BACKENDS,
    copy_beats_without_plugins,
    copy_discover_without_providers,
    strip_backends,
)

SOURCE = """\
import (
	"github.com/hashicorp/vault/command/agent/auth/approle"
	"github.com/hashicorp/vault/command/agent/auth/aws"
	credGcp "github.com/hashicorp/vault-plugin-auth-gcp/plugin"
	credToken "github.com/hashicorp/vault/builtin/credential/token"
	logicalKv "github.com/hashicorp/vault-plugin-secrets-kv"
	physConsul "github.com/hashicorp/vault/physical/consul"
	physS3 "github.com/hashicorp/vault/physical/s3"
)

		"consul": physConsul.NewConsulBackend,
		"s3":     physS3.NewS3Backend,
		"gcp":    &credGcp.CLIHandler{},
			method, err = aws.NewAWSAuthMethod(authConfig)
			method, err = approle.NewApproleAuthMethod(authConfig)
"""


def test_unused_backends_are_removed_with_all_their_references():
    left = strip_backends(SOURCE, KEPT_BACKENDS)
    assert "physConsul.NewConsulBackend" in left
    assert "approle.NewApproleAuthMethod" in left
    assert "logicalKv" in left
    assert not [word for word in ("S3", "Gcp", "aws") if word in left]
    assert len(left.splitlines()) == len(SOURCE.splitlines()) - 6


def test_filebeat_keeps_its_outputs_and_kubernetes_plugins_but_cannot_ask_for_cloud_metadata(
    tmp_path,
):
    kept = [
        f'\t_ "{BEATS}/libbeat/{name}" // A comment.\n'
        for name in (
            "processors/actions",
            "autodiscover/providers/kubernetes",
            "publisher/includes",
        )
    ]
    removed = [
        f'\t_ "{BEATS}/libbeat/processors/add_cloud_metadata"\n',
        f'\t_ "{BEATS}/filebeat/module/nginx"\n',
    ]
    for name in BEATS_PLUGIN_LIST_FILES:
        (tmp_path / "module" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "module" / name).write_text("".join(removed + kept))
    copy_beats_without_plugins(tmp_path / "module", tmp_path / "copy")
    assert {(tmp_path / "copy" / name).read_text() for name in BEATS_PLUGIN_LIST_FILES} == {
        "".join(kept)
    }


def test_consul_loses_the_providers_of_clouds_and_nothing_else(tmp_path):
    lines = [
        '\t"sync"\n',
        '\t"github.com/hashicorp/go-discover/provider/aws"\n',
        "var Providers = map[string]Provider{\n",
        '\t"aws":          &aws.Provider{},\n',
        "}\n",
    ]
    (tmp_path / "module").mkdir()
    (tmp_path / "module" / "discover.go").write_text("".join(lines))
    copy_discover_without_providers(tmp_path / "module", tmp_path / "copy")
    assert (tmp_path / "copy" / "discover.go").read_text() == "".join(lines[::2])

"""Cloud and database backends are removed from Vault's source."""

from lab.images.slim import KEPT_BACKENDS, strip_backends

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

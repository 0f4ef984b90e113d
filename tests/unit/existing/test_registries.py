"""Registry names, pushes and pull secrets are tested without a registry."""

import base64
import json

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from lab.adapters import shell
from lab.backends.existing.pull_secret import read_pull_secret
from lab.core.errors import Refused
from lab.core.image_names import name_in_registry, parse_registry
from lab.images import push
from tests.support.fakes import FakeProgress

PASSWORD = {"auth": base64.b64encode(b"user:password").decode()}
ECR = "111122223333.dkr.ecr.eu-west-1.amazonaws.com"


@pytest.mark.parametrize(
    ("registry", "message"),
    [
        *(
            (name, "it is not HOST")
            for name in ("team", "team/lab", "registry.example/a b", "-x.y", "")
        ),
        ("https://registry.example/team", "without the scheme: registry.example/team$"),
        ("registry.example/Team", "(?s)capital letters.*write registry.example/team$"),
        ("host:5000/team:latest", "(?s)a tag.*write host:5000/team$"),
        ("docker.io/user/lab", "docker.io/USER"),
    ],
)
def test_an_invalid_registry_is_refused_with_its_real_cause(registry, message):
    with pytest.raises(Refused, match=message):
        parse_registry(registry)


@seed(1)
@given(st.text("aZ.:/@ 5-"))
def test_any_text_is_refused_or_parsed_to_a_stable_name(text):
    try:
        registry = parse_registry(f"{text}/ ")
    except Refused:
        return
    assert parse_registry(registry) == registry == text.lstrip().rstrip("/")


@pytest.mark.parametrize(
    ("registry", "name"),
    [
        (f"{ECR}/team", "cascade-lab/kafka:4.3.1"),
        ("host:5000", "cascade-lab/kafka:4.3.1"),
        ("docker.io/user", "cascade-lab-kafka:4.3.1"),
    ],
)
def test_only_docker_hub_gets_flat_repository_names(registry, name):
    assert name_in_registry(registry, "cascade-lab/kafka:4.3.1") == f"{registry}/{name}"


@pytest.mark.parametrize(
    ("host", "advice"),
    [(ECR, "aws ecr create-repository --region eu-west-1"), ("host:5000", "on host:5000")],
)
def test_a_registry_that_creates_no_repositories_gets_all_of_them_named(host, advice, monkeypatch):
    failure = shell.ExitResult(
        1,
        "",
        "name unknown: The repository with name 'team/cascade-lab/kafka' does not exist in the registry",
    )
    monkeypatch.setattr(
        shell,
        "run_unchecked",
        lambda argv, **_: failure if argv[1] == "push" else shell.ExitResult(0, "", ""),
    )
    with pytest.raises(Refused) as raised:
        push.push_tags(
            FakeProgress(),
            f"{host}/team",
            ["cascade-lab/kafka:4", "cascade-lab/consul:1", "cascade-lab/consul:2", "mine:1"],
        )
    assert "team/cascade-lab/kafka team/cascade-lab/consul team/mine" in raised.value.next_step
    assert advice in raised.value.next_step


@pytest.mark.parametrize(
    ("registry", "key"),
    [
        *(
            ("registry.example/team", key)
            for key in ("registry.example", "https://registry.example/v2/", "registry.example/team")
        ),
        ("docker.io/user", "https://index.docker.io/v1/"),
    ],
)
@pytest.mark.parametrize("as_secret", [False, True])
def test_only_the_credentials_for_the_registry_are_copied(tmp_path, registry, key, as_secret):
    others = (
        "other.example",
        "registry.example/production",
        "registry.example/team-b",
        "registry.example:5000",
    )
    text = json.dumps({"auths": dict.fromkeys((key, *others), PASSWORD)})
    if as_secret:
        text = json.dumps(
            {
                "kind": "Secret",
                "data": {".dockerconfigjson": base64.b64encode(text.encode()).decode()},
            }
        )
    (tmp_path / "config.json").write_text(text, encoding="utf-8-sig")
    assert json.loads(read_pull_secret(tmp_path / "config.json", registry)) == {
        "auths": {key: PASSWORD}
    }


@pytest.mark.parametrize(
    ("config", "message"),
    [
        ({"auths": {"registry.example": {}}, "credsStore": "desktop"}, "keychain"),
        ({"credHelpers": {"registry.example": "ecr-login"}}, "credential helper"),
        (
            {
                "auths": {
                    "registry.example": {
                        "auth": base64.b64encode(b"0000:").decode(),
                        "identitytoken": "x",
                    }
                }
            },
            "only an identity token",
        ),
        ([], "not JSON in the format"),
    ],
)
def test_a_pull_secret_without_a_password_is_refused(tmp_path, config, message):
    (tmp_path / "config.json").write_text(json.dumps(config))
    with pytest.raises(Refused, match=message):
        read_pull_secret(tmp_path / "config.json", "registry.example/team")

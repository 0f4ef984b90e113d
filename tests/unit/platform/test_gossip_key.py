"""Keys are made once, kept from others, and never shown."""

import base64

import pytest

from lab.core.errors import Refused
from lab.platform.gossip_key import gossip_file, gossip_key


def test_a_key_is_created_once_and_only_its_owner_can_read_it(cluster, tmp_path):
    key = gossip_key(1)
    assert gossip_key(1) == key != gossip_key(2)
    assert len(base64.b64decode(key.get_secret_value())) == 16
    assert [
        (tmp_path / name).stat().st_mode & 0o777 for name in ("secrets", "secrets/gossip-1.key")
    ] == [0o700, 0o600]
    assert key.get_secret_value() not in f"{key!r} {gossip_file(key, verify=True)}"


@pytest.mark.parametrize("content", ["not base64!", base64.b64encode(b"short").decode()])
def test_an_invalid_key_is_refused_without_quoting_it(cluster, tmp_path, content):
    gossip_key(1)
    (tmp_path / "secrets/gossip-1.key").write_text(content)
    with pytest.raises(Refused, match="try: rm ") as caught:
        gossip_key(1)
    assert content not in f"{caught.value!r} {caught.value.__cause__}"

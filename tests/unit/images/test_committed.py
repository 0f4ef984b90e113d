"""These tests cover images that are committed from containers."""

from lab.images import containers, nodes


def test_a_committed_image_has_no_proxy_variables_or_temporary_label(monkeypatch):
    said = []
    monkeypatch.setattr(nodes.shell, "run", lambda argv, **_: said.append(argv))
    monkeypatch.setattr(containers, "describe_image", lambda tag: {"tag": tag})
    nodes.commit_node_image("container", "cascade-lab/node:1")
    changes = " ".join(said[-1])
    assert all(f'{name}=""' in changes for name in ("HTTP_PROXY", "https_proxy", "NO_PROXY"))
    assert containers.TEMPORARY_CONTAINER_LABEL not in changes

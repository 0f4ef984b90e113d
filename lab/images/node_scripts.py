"""Holds the shell scripts that change a node image while it is built.

Each script runs in a temporary container, which `lab.images.nodes` then commits as an image. The
text of a script is part of that image's cache key. So any change here, even of white space, makes
every user build the image again.
"""

from lab.core.nodes import KUBELET, PODS_SLICE

DROP_RESOURCE_LIMITS = """
set -eu
sed -i 's/restrict_oom_score_adj = false/restrict_oom_score_adj = true/' /etc/containerd/config.toml
find /etc/systemd/system -maxdepth 1 -name '*.service' -type f \
-exec sed -i -E '/^(Limit[A-Z]+=infinity|OOMScoreAdjust=)/d' {} +
"""
"""On a host without CAP_SYS_RESOURCE, nothing may lower its OOM score or raise its limits."""

SET_OPEN_FILES_LIMIT = r"""
mkdir -p /etc/systemd/system/containerd.service.d
printf '[Service]\nLimitNOFILE=524288\n' >/etc/systemd/system/containerd.service.d/open-files.conf
"""
"""Pods would get only 1,024 open files. This gives containerd, and so the pods, systemd's default
hard limit, or the host's if that is lower. Built nodes need no such setting, because Debian's
containerd passes its hard limit on."""

REMOVE_FUSE_SNAPSHOTTER = (
    r"sed -i '/^\[proxy_plugins\]/,/containerd-fuse-overlayfs.sock/d' /etc/containerd/config.toml"
)
"""Only rootless engines have this snapshotter. Elsewhere containerd keeps retrying its socket,
which costs 2 % of a core per node."""

REMOVE_CONTAINER_HOOK = (
    "cd /etc/containerd && jq 'del(.hooks)' cri-base.json >new.json && mv new.json cri-base.json"
)
"""The lab does not need kind's container hook, which takes 5 % of all CPU while the pods start."""

REMOVE_VOLUME_PROVISIONER = "rm -f /kind/manifests/default-storage.yaml"
"""The lab does not need kind's volume provisioner, which could run on a capped node."""

FIX_GO_PROCESSORS = """
for unit in kubelet containerd docker cri-dockerd; do
    mkdir -p /etc/systemd/system/$unit.service.d
    printf '[Service]\\nEnvironment=GOMAXPROCS=2\\n' \
>/etc/systemd/system/$unit.service.d/go-processors.conf
done
"""
"""Kubelet and runtime get two Go processors. They start before their node is pinned, and would
otherwise take one for each core."""

MOVE_KUBELET_TO_OWN_SLICE = f"""
printf '[Unit]\\nWants={PODS_SLICE}\\nAfter={PODS_SLICE}\\n[Service]\\nSlice={KUBELET}\\n' \
>/etc/systemd/system/kubelet.service.d/slice.conf
"""
"""The kubelet leaves kind's `kubelet.slice` to the pods, so that the slice can have their weight.
That slice must still be active before the kubelet starts, because it is its cgroup root."""

FOR_BUILT_KINDEST_NODE = (DROP_RESOURCE_LIMITS, REMOVE_FUSE_SNAPSHOTTER)
"""These scripts change the plain node image, if the lab builds that image."""

FOR_PULLED_KINDEST_NODE = (
    f"{DROP_RESOURCE_LIMITS}\n{SET_OPEN_FILES_LIMIT}\n"
    f"{REMOVE_FUSE_SNAPSHOTTER}\n{REMOVE_VOLUME_PROVISIONER}"
)
"""This one script changes the plain node image, if the lab pulls the one that kind publishes."""

FOR_WORKER_NODES = (REMOVE_FUSE_SNAPSHOTTER, REMOVE_CONTAINER_HOOK, FIX_GO_PROCESSORS)
"""These scripts change the core node and the app nodes, which are made from the plain image."""

FOR_APP_NODES = (MOVE_KUBELET_TO_OWN_SLICE,)
"""The app nodes get these scripts as well."""

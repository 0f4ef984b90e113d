# Like the official node, this image has containerd 2 in /usr/local/bin, no dbus, kind's unchanged files and its volume provisioner.
FROM cascade-lab/node:v1.34.3
RUN dpkg --purge --force-depends containerd dbus dbus-daemon dbus-bin dbus-session-bus-common dbus-system-bus-common \
 && rm -f /usr/local/bin/containerd /usr/local/bin/containerd-shim-runc-v2 /usr/local/bin/ctr
COPY containerd containerd-shim-runc-v2 ctr /usr/local/bin/
COPY kind/ /
COPY default-storage.yaml /kind/manifests/
RUN chmod 755 /kind/bin /kind/bin/* /usr/local/bin/* && systemctl enable kubelet.service containerd.service undo-mount-hacks.service \
 && ctr oci spec | jq '.hooks.createContainer += [{"path": "/kind/bin/mount-product-files.sh"}] | del(.process.rlimits)' >/etc/containerd/cri-base.json

# This DaemonSet keeps a quarter of a full node's CPU for kubelet and runtime. It gives their slices
# a third of the pods' CPU weight, and restores the old weight when its pod is deleted. It is
# privileged, because it writes to the node's cgroups. See docs/cascade/your-platform.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  # `lab margin` finds the pods by this name and namespace, and reads the weights from their logs.
  name: kubelet-weight
  namespace: kube-system
  labels:
    app.kubernetes.io/name: kubelet-weight
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: kubelet-weight
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kubelet-weight
    spec:
      # Add a label here to try it on some nodes first.
      nodeSelector:
        kubernetes.io/os: linux
      tolerations:
        - operator: Exists
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      containers:
        - name: kubelet-weight
          # Any image with a POSIX shell, `rm` and `sleep` works.
          image: busybox:1.37.0
          securityContext:
            privileged: true
            runAsUser: 0
            readOnlyRootFilesystem: true
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          env:
            - {name: CGROUPS, value: /host/cgroup}
            - {name: SAVED, value: /host/saved}
            - {name: INTERVAL_S, value: "5"}
          volumeMounts:
            - {name: cgroups, mountPath: /host/cgroup}
            - {name: saved, mountPath: /host/saved}
          command:
            - sh
            - -euc
            - |
              if [ -e "$CGROUPS/cgroup.controllers" ]; then
                root=$CGROUPS file=cpu.weight default=100
              else
                root=$CGROUPS/cpu file=cpu.shares default=1024
              fi

              fail() {
                echo "could not set the weight: $1; nothing was changed" >&2
                exit 1
              }

              # The kubelet's systemd driver makes the first, and its cgroupfs driver the second.
              pods=kubepods.slice
              [ -d "$root/$pods" ] || pods=kubepods
              [ -d "$root/$pods" ] || fail "the pods have no top-level cgroup"

              # A unit competes with the pods through the top-level slice that it is in.
              slices=
              find_slices() {
                status=1
                for unit in "$@"; do
                  for path in "$root"/*.slice/"$unit".service "$root"/*.slice/*/"$unit".service; do
                    slice=${path#"$root"/}
                    slice=${slice%%/*}
                    [ -d "$path" ] && [ "$slice" != "$pods" ] || continue
                    status=0
                    case "$slices " in *" $slice "*) ;; *) slices="$slices $slice" ;; esac
                  done
                done
                return $status
              }
              find_slices kubelet k3s k3s-agent rke2-server rke2-agent ||
                fail "no slice holds a systemd unit of the kubelet"
              find_slices containerd crio docker || true  # k3s starts its runtime itself.

              # The node keeps the old and the new weight of each slice, so they outlast a crash.
              # A weight that is not the new one was set by someone else, and becomes the old one.
              load() {
                read -r weight <"$root/$1/$file"
                old= new=
                [ ! -s "$SAVED/$1" ] || read -r old new <"$SAVED/$1"
                [ "$weight" = "$new" ] || old=$weight
              }

              raise() {
                load "$1"
                [ "$weight" -lt "$2" ] || return 0
                echo "$old $2" >"$SAVED/$1"
                echo "$2" >"$root/$1/$file"
              }

              restore() {
                for slice in $slices; do
                  load "$slice"
                  [ "$weight" = "$old" ] || echo "$old" >"$root/$slice/$file"
                  rm -f "$SAVED/$slice"
                  echo "restored: /$slice=$old"
                done
              }

              # The loop ends between two rounds, so that a signal never interrupts a change.
              stopped=
              trap 'stopped=yes' TERM INT

              # A kubelet's restart or a reload of systemd can set the old weight again.
              last_line=
              until [ "$stopped" ]; do
                read -r pods_weight <"$root/$pods/$file"
                wanted=$(( pods_weight / 3 > default ? pods_weight / 3 : default ))

                line="weights: /$pods=$pods_weight"
                for slice in $slices; do
                  raise "$slice" "$wanted"
                  read -r weight <"$root/$slice/$file"
                  line="$line /$slice=$weight"
                done
                [ "$line" = "$last_line" ] || echo "$line"
                last_line=$line

                sleep "$INTERVAL_S" || true
              done
              restore
      volumes:
        - name: cgroups
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        # A reboot empties /run, and resets the weights too.
        - name: saved
          hostPath: {path: /run/kubelet-weight, type: DirectoryOrCreate}

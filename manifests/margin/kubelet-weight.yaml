# This DaemonSet keeps a quarter of a full node's CPU for kubelet and runtime. It gives their slices
# a third of the pods' CPU weight, and restores the old weight when its pod is deleted. It is
# privileged, because it writes to the node's cgroups. It also logs a report for `lab margin`, and
# kustomization.yaml makes an unprivileged copy that only reports. See docs/cascade/margin.md.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  # `lab margin` finds the pods by this namespace and label, and reads the reports from their logs.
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
      # Fargate and virtual nodes run no DaemonSets, so a pod for them would stay Pending.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: eks.amazonaws.com/compute-type, operator: NotIn, values: [fargate]}
                  - {key: type, operator: NotIn, values: [virtual-kubelet]}
      tolerations:
        - operator: Exists
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      # The script finds kubelet and runtime by their processes, whatever their units are called.
      hostPID: true
      containers:
        - name: main
          # Any image with a POSIX shell, find, grep, rm and sleep works. CRI-O can refuse a name
          # without its registry.
          image: docker.io/library/busybox:1.37.0
          securityContext:
            privileged: true
            runAsUser: 0
            readOnlyRootFilesystem: true
          resources:
            requests: {cpu: 5m, memory: 8Mi}
            limits: {memory: 32Mi}
          env:
            - {name: MODE, value: raise}
            - {name: CGROUPS, value: /host/cgroup}
            - {name: PROC, value: /proc}
            - {name: SAVED, value: /host/saved}
            - {name: INTERVAL_S, value: "10"}
          volumeMounts:
            - {name: cgroups, mountPath: /host/cgroup}
            - {name: saved, mountPath: /host/saved}
          command:
            - sh
            - -fuc
            - |
              if [ -e "$CGROUPS/cgroup.controllers" ]; then
                version=2 root=$CGROUPS file=cpu.weight default=100
                cpus_file=$CGROUPS/cpuset.cpus.effective
              else
                version=1 root=$CGROUPS/cpu file=cpu.shares default=1024
                cpus_file=$CGROUPS/cpuset/cpuset.effective_cpus
              fi

              # The cgroup of all pods is the outermost one of that name around this script.
              find_pods() {
                pods=
                path=$(find "$root/" -name cgroup.procs -exec grep -lx "${$}" {} + 2>/dev/null)
                path=${path#"$root"}
                while [ "${path%/*}" != "$path" ]; do
                  case $path in *kubepods | *kubepods.slice) pods=$path ;; esac
                  path=${path%/*}
                done
              }

              # This sets `cpus`, and fails for a process in a container, such as a nested kubelet.
              read_host_process() {
                while read -r key value more; do
                  case $key in
                    NSpid:) [ -z "$more" ] || return 1 ;;
                    Cpus_allowed_list:) cpus=$value ;;
                  esac
                done <"$PROC/$1/status"
              }

              # Processes and cgroups can end at any time, so the caller hides the errors of reads.
              find_services() {
                kubelet= kubelet_cpus= runtimes=
                for procs in $(find "$root/" -name "${pods##*/}" -prune -o -name cgroup.procs -print); do
                  path=${procs#"$root"}
                  path=${path%/cgroup.procs}
                  # Talos has a second containerd in /system/runtime, which runs no pods.
                  case $path in "" | /system/runtime) continue ;; esac

                  while read -r pid; do
                    read -r name <"$PROC/$pid/comm" || continue
                    case $name in
                      kubelet | kubelite | k3s | k3s-server | k3s-agent)
                        read_host_process "$pid" && kubelet=$path kubelet_cpus=$cpus ;;
                      containerd | crio | dockerd)
                        read_host_process "$pid" && runtimes="$runtimes $path" ;;
                    esac
                  done <"$procs"
                done
              }

              # A service competes with the pods on the level where their paths part. This sets
              # `slice` and `rival` to the service's and the pods' cgroup on that level.
              find_level() {
                slice=$1
                while :; do
                  parent=${slice%/*}
                  case $pods in "$parent"/*) break ;; esac
                  slice=$parent
                done
                rival=${pods#"$parent"/}
                rival=$parent/${rival%%/*}
              }

              # The node keeps the old and the new weight of each slice, so they outlast a crash.
              # A weight that is not the new one was set by someone else, and becomes the old one.
              load() {
                saved=$SAVED/${slice##*/} old= new=
                read -r weight <"$root$slice/$file" || return 1
                [ ! -s "$saved" ] || read -r old new <"$saved"
                [ "$weight" = "$new" ] || old=$weight
              }

              raise() {
                case $pods in "$1"/*) return ;; esac
                find_level "$1"
                read -r pods_weight <"$root$rival/$file" && load || return
                case "$slices " in *" $slice "*) ;; *) slices="$slices $slice" ;; esac

                wanted=$(( pods_weight / 3 > default ? pods_weight / 3 : default ))
                [ "$weight" -lt "$wanted" ] || return
                echo "$old $wanted" >"$saved" && echo "$wanted" >"$root$slice/$file"
              }

              restore() {
                for slice in $slices; do
                  load || continue
                  [ "$weight" = "$old" ] || echo "$old" >"$root$slice/$file"
                  rm -f "$saved"
                  printf 'restored: %s=%s\n' "$slice" "$old"
                done
              }

              # A v1 host that mounts cpuacct apart from cpu has systemd's counters in `unified`.
              read_use() {
                used_us=
                if [ -e "$root$1/cpuacct.usage" ]; then
                  read -r used_ns <"$root$1/cpuacct.usage" && used_us=$(( used_ns / 1000 ))
                elif [ $version = 2 ]; then
                  read -r _ used_us <"$root$1/cpu.stat"
                else
                  read -r _ used_us <"$CGROUPS/unified$1/cpu.stat"
                fi
              }

              # This adds PATH,WEIGHT,USED_US,QUOTA_US,PERIOD_US for a cgroup and all its parents.
              # A figure is empty if the cgroup has no such file.
              add_cgroups() {
                path=$1
                until case $line in *" cgroup=${path:-/},"*) true ;; *) false ;; esac; do
                  weight= quota= period=
                  read -r weight <"$root$path/$file"
                  read_use "$path"
                  if [ $version = 2 ]; then
                    read -r quota period <"$root$path/cpu.max"
                  else
                    read -r quota <"$root$path/cpu.cfs_quota_us"
                    read -r period <"$root$path/cpu.cfs_period_us"
                  fi
                  line="$line cgroup=${path:-/},$weight,$used_us,$quota,$period"
                  path=${path%/*}
                done
              }

              report() {
                node_cpus= cpus=
                read -r uptime_s _ <"$PROC/uptime"
                read -r node_cpus <"$cpus_file"
                read_host_process "${$}"

                line="report: uptime_s=$uptime_s version=$version node_cpus=$node_cpus"
                line="$line pod_cpus=$cpus kubelet_cpus=$kubelet_cpus pods=$pods kubelet=$kubelet"
                for runtime in $runtimes; do line="$line runtime=$runtime"; done
                for cgroup in $pods $kubelet $runtimes; do add_cgroups "$cgroup"; done
                printf '%s\n' "$line"
              }

              # The loop ends between two rounds, so that a signal never interrupts a change.
              stopped= slices= pods=
              trap 'stopped=yes' TERM INT

              # A kubelet's restart or a reload of systemd can set the old weight again.
              until [ "$stopped" ]; do
                [ "$pods" ] || find_pods
                find_services 2>/dev/null
                if [ -z "$pods" ]; then
                  echo "problem: the pods have no common cgroup"
                elif [ -z "$kubelet" ]; then
                  echo "problem: no kubelet runs in a cgroup apart from the pods"
                elif [ -z "$runtimes" ]; then
                  echo "problem: no containerd, CRI-O or Docker runs in a cgroup apart from the pods"
                else
                  if [ "$MODE" = raise ]; then
                    for service in $kubelet $runtimes; do raise "$service"; done
                  fi
                  report 2>/dev/null
                fi
                sleep "$INTERVAL_S"
              done
              restore
      volumes:
        - name: cgroups
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        # A reboot empties /run, and resets the weights too.
        - name: saved
          hostPath: {path: /run/kubelet-weight, type: DirectoryOrCreate}

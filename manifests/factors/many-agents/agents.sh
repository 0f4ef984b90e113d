#!/bin/sh
# `agents.sh CONSUL AGENT -FLAG...` runs several Consul agents in one container, each with its own name, folder and ports.
# Each agent stands for one pod, so that a small machine can run a large gossip pool.
#
# An agent that exits is replaced by one with a new name and address, as a lost pod would be. When the container stops, each agent gets
# SIGTERM and leaves the pool if it has the time.
#
# The first agent registers the pod's service. The others register an unused service, so that the catalog gets the writes of as many
# pods, while the load balancer lists each pod once.
#
#   AGENTS     number of agents, at most 20
#   POD_NAME   agents are named POD_NAME-aSLOT-LIFE; SLOT counts from 1, and LIFE counts restarts from 0
#   PAUSE_S    seconds until a restart; the default of 1 matches an idle container runtime
#   APART_S    seconds between the first starts of two agents; joining takes 0.4 s of CPU, and less than 1.5 can overload 2 cores
set -eu
: "${AGENTS:?}" "${POD_NAME:?}"
data=${DATA:-/consul/data}
trap 'trap "" TERM INT; kill -TERM 0; wait; exit 0' TERM INT

slot() {
  slot=$1 life=0 over=
  trap 'over=yes' TERM INT
  shift
  for word; do
    shift
    case $word in
    "-hcl=service "*) [ "$slot" -eq 1 ] || word='-hcl=service { name = "more" }' ;;
    esac
    set -- "$@" "$word"
  done
  while [ -z "$over" ]; do
    rm -rf "${data:?}/$slot"
    # Each restart gets a new port, as a new pod gets a new address. 10000-29999 is below the ephemeral range.
    port=$((9000 + slot * 1000 + life % 1000))
    "$@" -node="$POD_NAME-a$slot-$life" -data-dir="$data/$slot" -serf-lan-port="$port" \
      -hcl="ports { dns = -1, http = $((8499 + slot)) }" || :
    life=$((life + 1))
    [ -n "$over" ] || sleep "${PAUSE_S:-1}" || :
  done
}

number=1
while [ "$number" -le "$AGENTS" ]; do
  slot "$number" "$@" &
  number=$((number + 1))
  sleep "${APART_S:-1.5}"
done
wait

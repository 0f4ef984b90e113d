#!/bin/sh
# Starts rsyslog as a sidecar or as the collector of a node.
#
#   KAFKA, KAFKA_TOPIC   the broker and the topic
#   NODE_NAME            the node, which each message names
#   LOG_FILE             the file or pattern to tail
#   STATE_DIR or WORK    the folder for offsets, the queue and failed messages, which must survive a restart
#   CONFIG_FILE          a config to use instead of ship.conf
set -eu
export KAFKA_TOPIC="${KAFKA_TOPIC:-logs}" WORK="${WORK:-${STATE_DIR:?}}"
: "${KAFKA:?}" "${NODE_NAME:?}" "${LOG_FILE:?}"
mkdir -p "$WORK"
exec rsyslog-shipper -n -i NONE -f "${CONFIG_FILE:-/etc/shipper/ship.conf}"

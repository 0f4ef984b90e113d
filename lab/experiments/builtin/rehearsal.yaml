# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: rehearsal
title: The cascade, with time to end it

# Act by hand with --hold, or follow a runbook with --runbook. lab sweep --runbook adds a control that does nothing.
recovery_s: 630   # This leaves about ten minutes after an action that starts a minute after the first eviction.
recovery_ends_early: true
recovery_stable_s: 60   # This is longer than the time from a starved node to an eviction, so that a relapse shows.

workload:
  watches: 2000   # With these queries and the stand-in, shed-queries and new-gossip-key each have a load to end.

expected:
  links: [0, 1, 2, 3, 4]   # An action may prevent the later links.

adaptable: [outage_s, workload.backlog_s, shape.cap_multiple, shape.consul_cap_multiple,
            rest_of_pool, kubernetes.max_skew, expected.verdict, expected.links]

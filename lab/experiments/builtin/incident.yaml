# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: incident
title: The cascade poisons the gossip pool, and a new gossip key cures it

recovery_s: 840   # The key comes after up to 5 minutes, and the small nodes need as long to replace their pods.
recovery_ends_early: true

runbook:
  - action: new-gossip-key
    after_link: 10   # The flood has been over for a minute, and the platform has not calmed down.

expected:
  recovery: recovered

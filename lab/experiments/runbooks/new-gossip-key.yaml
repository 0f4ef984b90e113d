# Cure a poisoned gossip pool as Target did: redeploy Consul with a key that the old agents do not have.
runbook:
  - action: new-gossip-key
    after_link: 10   # The flood has been over for a minute, and the platform has not calmed down.

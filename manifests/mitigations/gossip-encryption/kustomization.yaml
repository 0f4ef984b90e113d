# Gossip encryption was the fix of the incident: agents ignore messages from members without the key.
#
# Servers and agents read gossip.json from the Secret `gossip` when they start. The Secret is not part of this component, and no pod starts
# without it, because servers would ignore an agent that has no key. To use it on your own cluster, create the Secret first. Do not put the
# key into a command line, or into a file that others can read:
#   { "encrypt": "<consul keygen>", "disable_keyring_file": true, "encrypt_verify_incoming": true, "encrypt_verify_outgoing": true }
# Then restart all servers and agents. Those with and without the key ignore each other. To encrypt a running pool without an interruption,
# first set both encrypt_verify_* to false, then outgoing to true, then incoming, and restart everything each time. disable_keyring_file
# keeps the keyring in memory; otherwise the key of an earlier start would override the one in the Secret.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: agents.yaml
    target:
      kind: Deployment
      name: app
  - path: servers.yaml
    target:
      kind: StatefulSet
      name: consul

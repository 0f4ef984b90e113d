# This file lists properties of the official images, taken from their publishers' Dockerfiles. The tests check manifests and recipes
# against it, and build stand-ins with these properties from the lab's own images.
#
#   user        the default user's id, and name if it has one
#   volumes     folders that a runtime covers with a new, empty volume for each container, unless the pod mounts that very path
#   path        where programs are found
#   entrypoint  runs where a manifest has no `command`; it changes users and files, and the lab's own images have none like it
#   programs    what the lab calls, and where it is
#   shell       the program that provides `sh`
#   platforms   the two relevant platforms of the registry's index

kindest/node:  # kind v0.31.0, images/base/Dockerfile and pkg/build/nodeimage
  user: {id: 0}
  volumes: []
  path: &usual /usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
  entrypoint: [/usr/local/bin/entrypoint, /sbin/init]
  programs: {containerd: /usr/local/bin, ctr: /usr/local/bin, kubectl: /usr/bin, kubeadm: /usr/bin, jq: /usr/bin, pkill: /usr/bin}
  shell: dash
  platforms: &both [linux/amd64, linux/arm64]

debian:
  user: {id: 0}
  volumes: []
  path: *usual
  entrypoint: []
  programs: {apt-get: /usr/bin}
  shell: dash
  platforms: *both

python:  # docker-library/python, 3.11/slim-bookworm
  user: {id: 0}
  volumes: []
  path: *usual
  entrypoint: []
  programs: {python3: /usr/local/bin}
  shell: dash
  platforms: *both

apache/kafka:  # apache/kafka, docker/jvm/Dockerfile
  user: {id: 1000, name: appuser}
  volumes: [/etc/kafka/secrets, /var/lib/kafka/data, /mnt/shared/config]
  path: /opt/java/openjdk/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
  entrypoint: [/__cacert_entrypoint.sh]
  programs: {java: /opt/java/openjdk/bin}
  shell: busybox
  platforms: *both

haproxy:  # docker-library/haproxy, 2.6/Dockerfile
  user: {id: 99, name: haproxy}
  volumes: []
  path: *usual
  entrypoint: [docker-entrypoint.sh]
  programs: {haproxy: /usr/local/sbin}
  shell: dash
  platforms: *both

vault:  # hashicorp/docker-vault, 0.X/Dockerfile
  user: {id: 0}
  volumes: [/vault/file, /vault/logs]
  path: *usual
  entrypoint: [docker-entrypoint.sh]
  programs: {vault: /bin}
  shell: busybox
  platforms: *both

hashicorp/consul-template:  # hashicorp/consul-template, Dockerfile
  user: {id: 100, name: consul-template}
  volumes: []
  path: *usual
  entrypoint: [docker-entrypoint.sh]
  programs: {consul-template: /bin}
  shell: busybox
  platforms: *both

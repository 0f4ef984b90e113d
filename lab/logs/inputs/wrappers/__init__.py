"""Reads the files in which Flux, Argo CD, helmfile and kustomize name a chart and its values."""

"""Reads *wrappers*: files in which Flux, Argo CD, helmfile or kustomize name a chart and values.

Each tool's module turns its wrapper into a `Release`. The `Renderer` then applies the user's
options and runs Helm. What a wrapper refers to in git is read from the user's working copy.
"""

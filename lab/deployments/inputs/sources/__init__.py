"""Reads a chart, manifests or a config file as Kubernetes objects, starting in `detect.py`."""

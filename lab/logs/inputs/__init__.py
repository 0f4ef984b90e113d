"""Turns a user's chart, manifests or config file into Kubernetes objects, and supplies what those objects expect."""

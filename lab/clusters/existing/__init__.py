"""Installs the lab on an existing cluster, which a kubeconfig context identifies."""

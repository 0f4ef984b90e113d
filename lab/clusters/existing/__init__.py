"""A cluster that the lab did not make, known by a context of a kubeconfig."""

"""Installs the lab's services on a cluster, resets them between runs, and sizes the nodes."""

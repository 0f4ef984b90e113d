"""Installs the lab's services on a cluster, resets them between runs, and sets the nodes' CPU weights and pinning."""

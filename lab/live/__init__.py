"""Shows a run while it lasts. The views use only the events of the history, and never query the cluster."""

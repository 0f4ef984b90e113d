"""Shows the progress of commands and runs on the terminal.

Every command prints through `console`. A run also has a live view, which starts in `view`. That
view uses only the events of the run's history, and never queries the cluster.
"""

"""A fault is damage that can be undone, and a remedy is a fix that is applied during a run. Each has its own file."""

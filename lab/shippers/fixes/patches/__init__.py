"""Turns edits into a checked patch for the user's files. Start at `patch`."""

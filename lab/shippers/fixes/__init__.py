"""Finds the edits that keep a shipper from losing lines, and turns them into a patch for the user's files."""

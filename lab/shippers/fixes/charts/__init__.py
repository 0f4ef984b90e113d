"""Finds the places in a Helm chart's values, wrappers and templates that express an edit.

The lab does not interpret templates. For each edit it makes *proposals*, which are guesses at a
change of the values or of a file, and renders the chart to see which one works. Start at `values`.
"""

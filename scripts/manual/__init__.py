"""Generates the parts of the manual that follow from the code or from stored results.

Each generator returns Markdown. scripts/update_docs.py lists them, and writes their results into
the pages.
"""

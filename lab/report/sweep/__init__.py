"""Renders the tables and the page of a sweep."""

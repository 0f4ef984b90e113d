"""Provides the pages and metrics of `lab serve`."""

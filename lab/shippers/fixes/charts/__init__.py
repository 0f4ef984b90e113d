"""Finds the places in a chart's values, wrappers and templates that express an edit."""

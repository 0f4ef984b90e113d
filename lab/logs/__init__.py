"""Runs the log shippers that come with the lab, and counts the lines that arrive.

A user's own chart, manifests or config is the job of `lab.deployments`.
"""

"""Turns the inputs and options of a shipper test into its plan, without a cluster."""

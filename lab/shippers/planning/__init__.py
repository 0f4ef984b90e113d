"""Turns the inputs and options of a shipper test into its plan. This needs no cluster."""

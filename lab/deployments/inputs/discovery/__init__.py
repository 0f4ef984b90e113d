"""Finds the shipper among an input's objects and reads its config, starting in `shipper.py`."""

"""Finds a shipper whose config the lab cannot parse, such as Alloy, and its destinations."""

"""Changes an input's objects so that they run in the lab, and supplies what they expect."""

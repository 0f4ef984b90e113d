"""Finds what could explain a result other than the experiment. `table` lists the doubts, and the other files group them by subject."""

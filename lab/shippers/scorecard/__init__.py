"""Judges a stored shipper test, and presents it: in the terminal, as Markdown, JUnit and CSV, and as a page."""

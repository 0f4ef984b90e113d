"""Presents a shipper test: in the terminal, as Markdown, JUnit and CSV, and as a page."""

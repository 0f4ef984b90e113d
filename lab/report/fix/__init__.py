"""Presents the result of `lab shipper fix`: in the terminal, as Markdown, and as a page."""

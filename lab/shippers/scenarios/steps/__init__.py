"""Has the steps of which scenarios are made. `table.py` lists them."""

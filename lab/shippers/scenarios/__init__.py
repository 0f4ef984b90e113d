"""Has one file for each way to lose a log line. `table.py` lists them."""

"""Opens the folder of any stored result, and provides the site of `lab serve`.

`table.py` tells the kinds of result apart, `run_index.py` lists a folder of results, and
`routes.py` serves them, with `live.py` for runs in progress.
"""

"""Presents one run of an experiment: as an HTML page, on a terminal and in plain sentences.

Start with `page` for the HTML report, `terminal` for the result on the screen, `sentence` for the
summary that both show, and `why` for the command of that name. `state` follows a run in progress.
The other modules each supply one part of these, from the run's history and its verdict.
"""

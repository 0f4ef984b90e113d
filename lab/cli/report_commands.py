"""Defines `lab judge` and `lab report`, which judge a stored result again.

A *result* is the folder of a run, a shipper test or a shipper fix. `lab judge` answers with the
verdict's exit code, and `lab report` with an HTML page. Neither command needs a cluster.
"""

import typer

from lab.cli.help import VERDICT_EXIT_CODES, register_command
from lab.cli.last_run import last_run_folder
from lab.cli.options import LastRunArgument
from lab.cli.output import OpenBrowserOption, open_in_browser, write_output
from lab.live.console import terminal
from lab.results.table import KINDS, find_study, open_result


@register_command(
    "lab judge runs/20260101T120000Z-cascade",
    exits=VERDICT_EXIT_CODES,
    see=("lab why", "lab report"),
    verbose=True,
)
def judge(run: LastRunArgument = None) -> None:
    """Judge a stored run again and write verdict.json.

    Only uses its history, so the verdict is the same on any machine. For a shipper test it prints
    the scorecard and writes all its files. For the folder of a shipper fix it prints the stored
    result, and exits as that command did.
    """
    result = open_result(run or last_run_folder(KINDS))
    exit_code = result.finish(terminal())
    raise typer.Exit(exit_code)


@register_command(
    "lab report --open",
    "lab report runs/20260101T120000Z-cascade",
    see=("lab serve", "lab diff", "lab export"),
    verbose=True,
)
def report(run: LastRunArgument = None, open_page: OpenBrowserOption = False) -> None:
    """Show the result of a stored run, and write its report.

    Judges a run, a shipper test or a shipper fix again, or shows a sweep. The page is a
    single file and works offline. Standard output has only the page's path, unless `--verbose` is
    given. `lab judge` exits with the verdict's code instead of 0.
    """
    folder = run or last_run_folder(KINDS)
    console = terminal()
    summary_console = console if console.verbose else terminal(on_stderr=True)

    if study := find_study(folder):
        page = study.page_file
        if not page.is_file():
            write_output(page, study.page())
        summary_console.line(*study.summary_lines(console.columns))
    else:
        result = open_result(folder)
        page = result.report
        result.write_files()
        result.print_result(summary_console)

    console.line(str(page))
    if open_page:
        open_in_browser(page)

"""The command `bloompy tour`."""

from __future__ import annotations

from importlib.resources import files
from importlib.util import find_spec
from pathlib import Path

import click

from bloompy.base.os_compat.paths import shell_quoted
from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.output import write_out, write_table
from bloompy.commands.tour.tour_topics import BUGS, FIRST, LISTED, NETWORK, PAGES, bugs, page_of
from bloompy.inspection.notebook.example_notebooks import copy_notebooks
from bloompy.inspection.ui.browser_launcher import has_screen, open_in_browser

_FILE = "order.py"
_NOTEBOOK_PACKAGES = ("jupyterlab", "ipykernel", "anywidget", "greenlet")
_TEST = "test_order"
_INTRODUCTION = """\
A shop sells a lamp. The bank must charge for it, and the depot must send it:
both, or neither. Does that hold if messages are lost, late, or arrive twice?
bloompy runs {path} to find out:
"""

FOLDER = "bloompy-tour"
"""The folder for the copies, relative to the working directory."""


@click.command(cls=ConfigurableCommand)
@click.argument("stop", type=click.Choice([FIRST, NETWORK, BUGS, *PAGES]), default=FIRST)
@click.option(
    "--browser/--no-browser",
    default=None,
    help="Open the page in a browser, or only print its location. By default, it is opened if there is a display.",
)
@click.option("--picture", type=click.Path(dir_okay=False, path_type=Path), help="Save the picture as this SVG file.")
@click.option(
    "--notebooks",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="FOLDER",
    help="Copy the Jupyter notebooks into this folder instead of running the tour. Existing files are left alone.",
)
def tour(stop: str, browser: bool | None, picture: Path | None, notebooks: Path | None) -> None:
    """See a protocol break, see why, and fix it.

    The tour copies the protocol into the folder bloompy-tour, where you can edit it before you run the tour again.

    Pass STOP to select another part of the tour: `network` opens a simulation in your browser, where you can cut links, and `bugs` copies
    nine more protocols, each with a famous bug. `protocol`, `files` and `job` are short tutorials.
    """
    if notebooks is not None:
        if stop != FIRST or picture is not None:
            raise click.UsageError("--notebooks only copies the notebooks: leave out STOP and --picture")
        _copy_notebooks(notebooks)
        return
    if stop == NETWORK:
        # Deferred, because only this part of the tour needs the slow import.
        from bloompy.commands.tour.routing_tour import FILE, show_network

        show_network(own_copy(FILE), has_screen() if browser is None else browser)
        return
    if stop == BUGS:
        write_out("Nine more famous bugs. Each file has a protocol, the test that breaks it, and the fix:\n")
        # Each file begins with a docstring, whose first line describes the bug. `[3:]` skips the opening quotes.
        write_table([(f"  pytest {own_copy(f'{BUGS}/{name}', text)}", text[3:].partition("\n")[0]) for name, text in bugs().items()])
        if find_spec("pytest") is None:
            write_out("\nThey need pytest, which is not installed here: pip install pytest")
        return
    if stop != FIRST:
        click.echo_via_pager(page_of(stop))
        return
    path = own_copy(_FILE)
    write_out(_INTRODUCTION.format(path=path))
    _test_protocol(path, has_screen() if browser is None else browser, picture)


def _copy_notebooks(folder: Path) -> None:
    """Copy the notebooks into a folder, list them, and say how to open them."""
    is_written = copy_notebooks(folder)
    write_table([(str(path), "written" if is_new else "kept, because it exists") for path, is_new in is_written.items()])
    if missing := [name for name in _NOTEBOOK_PACKAGES if find_spec(name) is None]:
        write_out(f"\nThey need packages that are not installed here: pip install {' '.join(missing)}")
    write_out(f"\nOpen them with: jupyter lab {shell_quoted(str(folder))}")


def _test_protocol(path: Path, browser: bool, picture: Path | None) -> None:
    """Test the user's copy of the protocol, and report the result. If it fails, save a page of the failing run and suggest a fix."""
    from bloompy.commands.program_loader import load
    from bloompy.commands.tour import narration  # Deferred, so that the introduction appears before these slow imports.
    from bloompy.commands.tour.fault_trial import TrialPassed, TrialWithMistake, TrialWithoutProgress, run_trial

    test = load(f"{path}:{_TEST}")
    assert callable(test)
    result = run_trial(test)
    if isinstance(result, TrialWithMistake):
        raise click.ClickException(f"{path} has a mistake:\n{result.traceback}")
    if isinstance(result, TrialPassed):
        write_out(f"{narration.passed_text(result, path)}\nWhat to try next:\n")
        write_table([(f"  {command}", about) for command, about in LISTED.items()])
        return
    if isinstance(result, TrialWithoutProgress):
        write_out(narration.no_progress_text(result, path))
        return
    write_out(narration.failure_text(result))
    page = path.with_suffix(".html")
    result.save(page)
    if picture is not None:
        picture.write_text(result.picture(rows=True).svg(), encoding="utf-8")
    invitation = "Your browser shows this run. Click a row" if browser and open_in_browser(page) else "Open this page and click a row"
    write_out(f"\n{invitation} to see why it is there: {page}\n")
    write_out(f"{narration.repair_text(result, path)}\nThen run `bloompy tour` again.")


def own_copy(name: str, text: str | None = None) -> Path:
    """Return the path of the user's copy of a file, and create the copy if it does not exist.

    Args:
        name: the file's path within the folder.
        text: the content of a new copy. By default, it is the tour's protocol of this name.

    Raises:
        OSError: if the copy cannot be written.
    """
    path = Path(FOLDER, name)
    path.parent.mkdir(exist_ok=True, parents=True)
    if text is None:
        text = files("bloompy.commands.tour").joinpath("protocols", name).read_text(encoding="utf-8")
    try:
        with path.open("x", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError:
        pass
    return path

"""Pages whose programs are run: every block is a file, a command or a script, and the text below it is what it really prints.

A page is a sequence of blocks, run in one folder from top to bottom:

- a ```python block whose first line is `# name.py` is written to that file, another one is run as `example.py`;
- a ```sh block is run in a shell, one for the page. The port 8001, at which a file system listens unless told otherwise, is another one
  here, which nobody uses;
- a ```text block after one of these is its output, or the error with which it ends. A line "…" stands for lines left out; times may differ.

Other blocks, such as ```bash, are only shown.

`python -m tests.docs.pages docs/testing.md` writes what is printed now into the text blocks without a "…", and shows the others; and it
keeps the pictures that the page links to.
"""

from __future__ import annotations

import contextlib
import io
import linecache
import os
import re
import runpy
import shutil
import sys
import tempfile
import traceback
from collections.abc import Generator, Iterator
from itertools import zip_longest
from pathlib import Path
from unittest import mock

from attrs import frozen

from bloompy.commands.serving.launchers import free_addresses
from tests.docs.terminal import Terminal

ROOT = Path(__file__).parents[2]
PICTURES = ROOT / "docs" / "pictures"
FRONT_PAGES = (ROOT / "README.md", ROOT / "docs" / "index.md")
"""They show a picture that the page of the tour draws."""
STATIC_PICTURES = {"architecture.svg"}
"""No script draws these."""
_BLOCK = re.compile(r"```(python|sh|text)\n(.*?)```", re.DOTALL)
_WORD = re.compile(r"bloompy1:[\w-]+")
_PORT = "8001"
_TIME = re.compile(r"\b\d+(\.\d+)?(e-\d+)? ?(s|ms|µs)\b( \(\d+:\d\d:\d\d\))?(?=$|[\s,;)])")


@frozen
class Block:
    """A block of a page: its language, its text, and where it begins in the page."""

    language: str
    text: str
    start: int


@frozen
class Shown:
    """What was run, what the page says that it prints, and what it printed."""

    source: str
    wanted: Block
    printed: str

    @property
    def right(self) -> bool:
        """Whether the page tells what was printed."""
        return matches(self.wanted.text, self.printed)


@frozen
class Ran:
    """A block that was run.

    Attributes:
        wanted: the text block below it; None if the page shows no output.
        printed: its output. That of a program ends with the error that it raised.
        error: the error with which a program ended.
        failed: the commands of a shell block that ended with an exit code other than 0.
        stderr: what a shell block wrote there.
    """

    block: Block
    wanted: Block | None
    printed: str
    error: Exception | None = None
    failed: tuple[str, ...] = ()
    stderr: str = ""


def blocks(page: str) -> list[Block]:
    """The blocks of a page."""
    return [Block(found[1], found[2], found.start(2)) for found in _BLOCK.finditer(page)]


def run_page(page: str, folder: Path) -> Iterator[Shown]:
    """Run a page in a folder; yields each output that it shows. A program may only fail if the page shows its output."""
    with contextlib.closing(run_blocks(blocks(page), folder)) as runs:
        for ran in runs:
            # tests/completeness.py understands a ModuleNotFoundError, and no page shows one.
            if ran.error is not None and (ran.wanted is None or isinstance(ran.error, ModuleNotFoundError)):
                raise ran.error
            if ran.wanted is not None:
                yield Shown(ran.block.text, ran.wanted, ran.printed)


def run_blocks(found: list[Block], folder: Path) -> Generator[Ran]:
    """Run the blocks of a page in a folder, also after one has failed; yields what each program and shell block did."""
    port = free_addresses(1)[0].partition(":")[2]

    def as_on_the_page(printed: str) -> str:
        # A count or a hash may have the same digits as the port. The port itself follows a host, or the name of a server.
        return re.sub(rf"(?<=\w[:-]){port}\b", _PORT, printed.replace(f"{folder}/", ""))

    with Terminal(folder, _environment(folder)) as terminal:
        for block, below in zip_longest(found, found[1:]):
            if block.language == "text":
                continue
            if block.language == "python" and (name := re.match(r"# ([\w/]+\.py)\n", block.text)):
                (folder / name[1]).write_text(block.text, encoding="utf-8")
                shutil.rmtree(folder / "__pycache__", ignore_errors=True)  # Python takes two of one second and length for the same
                continue
            wanted = below if below is not None and below.language == "text" else None
            text = block.text.replace(_PORT, port)
            if block.language == "sh":
                printed = terminal.run(text)
                yield Ran(block, wanted, as_on_the_page(printed), failed=tuple(terminal.failed), stderr=terminal.errors)
            else:
                printed, error = _python(text, folder)
                yield Ran(block, wanted, as_on_the_page(printed), error)


def pictures(page: str) -> list[str]:
    """The names of the pictures that a page shows, which its scripts draw."""
    names = re.findall(r"!\[[^]]*\]\((?:\.\./|docs/)?pictures/([\w.-]+)\)", page)
    return [name for name in names if name not in STATIC_PICTURES]


def _environment(folder: Path) -> dict[str, str]:
    """Of somebody who has this project and pytest, without other plugins, and whose hypothesis knows the characters of Unicode already."""
    environment = {
        **os.environ,
        "PYTHONPATH": f"{folder}{os.pathsep}{ROOT}",
        "PYTHONIOENCODING": "utf-8",
        "NO_COLOR": "1",
        "COLUMNS": "100",
    }
    environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "PYTEST_PLUGINS": "bloompy.testing.entry,bloompy_fs.testing.entry"}
    environment |= {"HYPOTHESIS_STORAGE_DIRECTORY": str(ROOT / ".hypothesis")}
    # `bloompy config` would list this variable. Without it, another one must keep the commands out of the developer's own cache.
    environment.pop("BLOOMPY_CACHE_DIR", None)
    environment |= {"XDG_CACHE_HOME": str(ROOT / ".pytest_cache" / "user")}
    return environment | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}


_WIDE_TERMINAL = mock.patch.dict(os.environ, COLUMNS="110")
"""Reports fit their diagrams to the terminal, and a page must not depend on the terminal in which its test runs."""


def _python(text: str, folder: Path) -> tuple[str, Exception | None]:
    """What a program prints, and the error with which it ends. It is run in this process, as if it were a new one: there are many."""
    (folder / "example.py").write_text(text, encoding="utf-8")
    linecache.clearcache()
    printed = io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True)
    raised = None
    with contextlib.chdir(folder), _modules_of(folder), contextlib.redirect_stdout(printed), _WIDE_TERMINAL:
        try:
            runpy.run_path("example.py", run_name="__main__")
        except Exception as error:
            raised = error
            printed.write("".join(traceback.format_exception_only(error)))
    printed.seek(0)
    return printed.read(), raised


@contextlib.contextmanager
def _modules_of(folder: Path) -> Iterator[None]:
    """Files of a folder can be imported, and are forgotten at the end."""
    sys.path.insert(0, str(folder))
    # An earlier test may have imported its own file of such a name.
    shadowed = {file.stem: sys.modules.pop(file.stem) for file in folder.glob("*.py") if file.stem in sys.modules}
    try:
        yield
    finally:
        sys.path.remove(str(folder))
        for name, module in list(sys.modules.items()):
            if str(getattr(module, "__file__", None)).startswith(f"{folder}{os.sep}"):
                del sys.modules[name]
        sys.modules.update(shadowed)


def matches(wanted: str, printed: str) -> bool:
    """Whether a text is what was printed, but for times and what "…" stands for."""
    position, lines = 0, lines_without_times(printed)
    parts = "\n".join(lines_without_times(wanted)).split("\n…\n")
    for number, part in enumerate(parts):
        piece = [line for line in part.split("\n") if line != "…"]
        starts = range(position, len(lines) - len(piece) + 1) if number or wanted.startswith("…") else [0]
        start = next((one for one in starts if lines[one : one + len(piece)] == piece), None)
        if start is None:
            return False
        position = start + len(piece)
    return position == len(lines) or wanted.rstrip().endswith("\n…")


def lines_without_times(text: str) -> list[str]:
    """The lines of some output, with "T" for each time, and with pytest's rows of "=" cut short."""
    return [re.sub(r"^=+|=+$", "=", _TIME.sub("T", line.rstrip())) for line in text.rstrip().splitlines()]


def rewritten(page: str, shown: list[Shown]) -> str:
    """The page with what is printed now, where it shows all of it."""
    for one in sorted(shown, key=lambda each: -each.wanted.start):
        if not one.right and "…\n" not in one.wanted.text:
            end = one.wanted.start + len(one.wanted.text)
            page = page[: one.wanted.start] + one.printed.rstrip() + "\n" + page[end:]
    return page


def _with_present_word(page: str) -> str:
    """The page with the word that repeats the run that its first command finds now."""
    with tempfile.TemporaryDirectory() as folder:
        try:
            first = next(run_page(page, Path(folder)))
        except StopIteration:
            return page
    word = _WORD.search(first.printed)
    return _WORD.sub(word[0], page) if word else page


def main() -> None:
    """Rewrite a page."""
    path = Path(sys.argv[1])
    page = _with_present_word(path.read_text(encoding="utf-8"))
    with tempfile.TemporaryDirectory() as folder:
        shown = list(run_page(page, Path(folder)))
        for picture in pictures(page) if path.resolve() not in FRONT_PAGES else ():
            (PICTURES / picture).write_bytes((Path(folder) / picture).read_bytes())
    for one in shown:
        if not one.right and "…\n" in one.wanted.text:
            print(f"--- not as the page says:\n{one.source}\n{one.printed}")
    path.write_text(rewritten(page, shown), encoding="utf-8")


if __name__ == "__main__":
    main()

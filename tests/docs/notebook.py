"""Runs notebooks in IPython's own shell, as a kernel would, without one: `python -m tests.docs.notebook notebooks/02_testing.ipynb` keeps
what is shown now, and prints the CPU time of the slowest cell. The tests compare the outputs, but for cells with the tag "varies".
"""

from __future__ import annotations

import contextlib
import gc
import io
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import psutil

ROOT = Path(__file__).parents[2]

type Output = dict[str, Any]
"""What a cell shows, in the form of nbformat 4."""


def outputs_of(path: Path, then: Sequence[str] = ()) -> list[list[Output]]:
    """What the code cells of a notebook show, run by a new Python. `then` has the sources of further cells."""
    return [outputs for outputs, _ in _run_in_new_python(path, then)]


def _run_in_new_python(path: Path, then: Sequence[str] = ()) -> list[tuple[list[Output], float]]:
    """Return the outputs and the CPU seconds of each cell."""
    sources = [*("".join(cell["source"]) for cell in code_cells(path)), *then]
    command = [sys.executable, "-m", "tests.docs.notebook", "--show", str(path.parent)]
    done = subprocess.run(command, input=json.dumps(sources), cwd=ROOT, capture_output=True, text=True, encoding="utf-8", timeout=300)
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)  # type: ignore[no-any-return]


def code_cells(path: Path) -> list[dict[str, Any]]:
    """Those of a notebook that are run."""
    return [cell for cell in json.loads(path.read_text(encoding="utf-8"))["cells"] if cell["cell_type"] == "code"]


class _Cell:
    """What the cell that runs has shown so far, in order; earlier cells may be updated."""

    def __init__(self) -> None:
        self.outputs: list[Output] = []
        self.printed = io.StringIO()
        self._displays: dict[str, list[Output]] = {}

    def show(self, output: Output) -> None:
        """Keep something shown, behind what was printed before it."""
        if text := self.printed.getvalue():
            self.outputs.append({"name": "stdout", "output_type": "stream", "text": _lines(text)})
            self.printed.seek(0)
            self.printed.truncate()
        self.outputs += [output] if output else []

    def display(self, data: dict[str, Any], metadata: Any, name: str | None, update: bool) -> None:
        """Keep a display, or put something else in the place of one."""
        if update:
            for one in self._displays.get(name or "", ()):
                one |= {"data": _data(data), "metadata": metadata or {}}
            return
        output = {"data": _data(data), "metadata": metadata or {}, "output_type": "display_data"}
        self._displays.setdefault(name or "", []).append(output)
        self.show(output)

    def end(self) -> list[Output]:
        """All that it has shown. The next one begins."""
        self.show({})
        found, self.outputs = self.outputs, []
        return found


def _run(folder: Path, sources: list[str]) -> Iterator[tuple[list[Output], float]]:
    """Run cells in this process, and yield the outputs and the CPU seconds of each."""
    from IPython.core.compilerop import CachingCompiler
    from IPython.core.displayhook import DisplayHook
    from IPython.core.displaypub import DisplayPublisher
    from IPython.core.interactiveshell import InteractiveShell

    shown = _Cell()

    class Results(DisplayHook):
        """Keeps the value of a cell's last line instead of printing it."""

        def write_output_prompt(self) -> None:
            pass

        def write_format_data(self, format_dict: dict[str, Any], md_dict: Any = None) -> None:
            result = {"data": _data(format_dict), "execution_count": self.prompt_count, "metadata": md_dict or {}}
            shown.show(result | {"output_type": "execute_result"})

    class Displays(DisplayPublisher):
        """Keeps what is displayed."""

        def publish(self, data: Any, metadata: Any = None, *, transient: Any = None, update: bool = False, **_: Any) -> None:
            shown.display(data, metadata, (transient or {}).get("display_id"), update)

    class Cells(CachingCompiler):
        """Names cells as kernels do: as files of a folder of theirs."""

        def get_code_name(self, raw_code: str, transformed_code: str, number: int) -> str:
            return f"/tmp/ipykernel_1/{number}.py"

    class Shell(InteractiveShell):
        """Keeps errors instead of printing them."""

        compiler_class = Cells

        def _showtraceback(self, etype: type[BaseException], evalue: BaseException, stb: list[str]) -> None:
            shown.show({"ename": etype.__name__, "evalue": str(evalue), "output_type": "error", "traceback": _short(stb)})

    os.environ["COLUMNS"] = "110"  # Reports fit their diagrams to the terminal, and pytest may have another one.
    os.chdir(folder)
    sys.path.insert(0, "")  # A kernel imports from the notebook's folder.
    shell = Shell.instance(displayhook_class=Results, display_pub_class=Displays)
    for source in sources:
        before_s = _cpu_s()
        with contextlib.redirect_stdout(shown.printed):
            shell.run_cell(source, store_history=True)
        yield shown.end(), _cpu_s() - before_s


def _cpu_s() -> float:
    """Return the CPU time of this process and of its descendants, whether they still run or have been waited for."""
    total_s = sum(os.times()[:4])
    for child in psutil.Process().children(recursive=True):
        with contextlib.suppress(psutil.Error):  # It has just ended.
            total_s += sum(child.cpu_times()[:4])
    return total_s


def _data(kinds: dict[str, Any]) -> dict[str, Any]:
    """A value by media type; text as a list of lines, JSON as it is."""
    return {kind: _lines(value) if isinstance(value, str) else value for kind, value in kinds.items()}


def _lines(text: str) -> list[str]:
    return text.splitlines(keepends=True)


def _short(traceback: list[str]) -> list[str]:
    """The text of a traceback, without colours."""
    return [re.sub(r"\x1b\[[\d;]*m", "", "\n".join(traceback))]


def main() -> None:
    """Run the notebooks named, and keep what they show. `--show FOLDER` reads cells and prints their outputs, both as JSON."""
    if sys.argv[1] == "--show":
        gc.set_threshold(100_000)  # Most objects are parts of programs, which stay until the end.
        print(json.dumps(list(_run(Path(sys.argv[2]), json.load(sys.stdin)))))
        gc.freeze()  # At the exit, IPython and Python would scan all objects several times.
        return
    for path in map(Path, sys.argv[1:]):
        notebook = json.loads(path.read_text(encoding="utf-8"))
        cells = [cell for cell in notebook["cells"] if cell["cell_type"] == "code"]
        shown, cpu_s = zip(*_run_in_new_python(path.absolute()), strict=True)
        for number, (cell, outputs) in enumerate(zip(cells, shown, strict=True), 1):
            cell |= {"execution_count": number, "outputs": outputs}
        text = json.dumps(notebook, indent=1, ensure_ascii=False, sort_keys=True) + "\n"
        path.write_text(text.replace(f" at {ROOT}/", " at "), encoding="utf-8")  # Tooltips say where a rule is in this checkout.
        print(f"{path.name}: {sum(cpu_s):.1f} s of CPU; the slowest cell, [{cpu_s.index(max(cpu_s)) + 1}], takes {max(cpu_s):.1f} s")


if __name__ == "__main__":
    main()

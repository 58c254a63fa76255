"""Finds the source of a rule method, whether it is in a file, a notebook cell, a zip archive, a string or an input at the prompt.

We get the text from `linecache`, and parse each file once. But a file may have changed since Python imported it.
So we also compile the text, and accept a function only if its bytecode equals that of the imported function.
If another patch release of Python has compiled the function, its `.pyc` file must fit the text instead.
"""

from __future__ import annotations
import __future__

import ast
import itertools
import linecache
import threading
import warnings
from collections.abc import Iterator
from functools import reduce
from io import StringIO
from operator import or_
from types import CodeType, FrameType, FunctionType
from typing import Any
from weakref import WeakKeyDictionary

from bloompy.base.notebook_cells import ipython_shell
from bloompy.base.source_span import Span
from bloompy.base.user_code.bytecode import vocabulary_of
from bloompy.errors import SourceNotAvailable

type Definition = ast.FunctionDef | ast.AsyncFunctionDef

_NO_SOURCE_HINT = "put the class into a file or a notebook cell, or run its text with bloompy.exec_source(text)"
_NO_SOURCE_IN_CELL_HINT = (
    "a magic such as %%time hides the source, as exec does: define the class in a plain cell, or run it with bloompy.exec_source(text)"
)
# We cannot tell these causes apart, because the imported function is all that remains of the text that Python compiled.
_OTHER_SOURCE_HINT = (
    "if the file has changed since the import, import it again, or else delete its .pyc file. "
    "If an import hook rewrites functions, as those of typeguard and beartype do, exclude this module from it"
)
# The compiler flags of all `from __future__` imports together.
_FUTURE_FLAGS = reduce(or_, (getattr(__future__, name).compiler_flag for name in __future__.all_feature_names))
# A notebook cell may use `await` outside of any function.
_TOP_LEVEL_AWAIT = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT
# The most frequent statements that contain no others.
_SIMPLE_STATEMENTS = frozenset({ast.Assert, ast.Assign, ast.Expr, ast.Import, ast.ImportFrom, ast.Return})
# The cache of parsed files, by file name.
_texts: dict[str, _SourceFile] = {}
# The syntax tree that was found for a function, with the code that the function had then. A subclass that overrides a helper method needs
# the rules of its base again, perhaps long after their file has changed or `linecache` was cleared.
_found_syntax: WeakKeyDictionary[FunctionType, tuple[CodeType, Definition]] = WeakKeyDictionary()
# The lines and the code of each text that `exec_source` is running, by file name.
_compiled_texts: dict[str, tuple[list[str], CodeType]] = {}
# A counter for the file names that `exec_source` generates.
_source_numbers = itertools.count(1)
# `warnings.catch_warnings` changes state that all threads share, so only one thread at a time may use it.
_warnings_lock = threading.RLock()


class _SourceFile:
    """One source file, which is parsed and compiled once for all its methods.

    A function is identified by its *place*: the pair (first line, name). If the text is not valid Python, we find nothing in it.

    Attributes:
        lines: the lines of the file.
        functions: the syntax tree of each function, by place.
        classes: the syntax trees of all classes.
    """

    def __init__(self, file: str, lines: list[str]) -> None:
        self.lines = lines
        self._file = file
        self._tree = ast.Module([], [])
        self.functions: dict[tuple[int, str], Definition] = {}
        self.classes: list[ast.ClassDef] = []
        self._codes: dict[tuple[ast.stmt, ...], dict[tuple[int, str], CodeType]] = {}  # the results of `_codes_in`
        compiled_lines, code = _compiled_texts.get(file, (None, None))
        # `exec_source` has compiled these very lines, so we need not compile them again.
        self._known_codes = dict(_nested_codes(code)) if code is not None and compiled_lines is lines else {}
        try:
            self._tree = quietly_parsed("".join(lines), file)
        except SyntaxError, ValueError:
            return  # The text is not Python, so it cannot be the source of any function.
        for node in _definitions(self._tree):
            if isinstance(node, ast.ClassDef):
                self.classes.append(node)
            else:
                self.functions[_first_line(node), node.name] = node

    def find(self, code: CodeType) -> Definition | None:
        """Return the syntax tree of the function that `code` was compiled from. Return None if the file no longer has that function."""
        place = code.co_firstlineno, code.co_name
        if "@pytest_ar" in code.co_names:
            return self.functions.get(place)  # pytest has rewritten an `assert` in this function, so its bytecode cannot match.
        for compiled in self._candidates(code):
            if compiled is code or _same_code(code, compiled):
                self._known_codes[place] = code  # The compiler asks for a function several times.
                return self.functions.get(place)
        return None

    def find_by_bytecode_file(self, code: CodeType, namespace: dict[str, Any]) -> Definition | None:
        """Return the syntax tree of a function that a `.pyc` file of this very text holds, or None. `namespace` has its globals."""
        from bloompy.language.compiler.bytecode_files import modules_compiled_from  # Imported late, because few processes need it.

        # An edit can keep the time and the size of a file, and most headers have nothing else.
        if vocabulary_of(code) not in map(vocabulary_of, self._candidates(code)):
            return None
        place = code.co_firstlineno, code.co_name
        for module in modules_compiled_from("".join(self.lines), self._file, namespace):
            if any(stored_place == place and _same_code(code, stored) for stored_place, stored in _nested_codes(module)):
                self._known_codes[place] = code
                return self.functions.get(place)
        return None

    def _candidates(self, code: CodeType) -> Iterator[CodeType]:
        """Yield the code objects that Python may have compiled from this text at the place of `code`, the cheapest first.

        An import compiles the whole file, while a notebook compiles each top-level statement alone. The bytecode can differ:
        Python uses different instructions for `math.floor(x)` if it sees `import math` in the same text.
        So the imports and the function's own statement usually give the same bytecode as the whole file.
        """
        place = code.co_firstlineno, code.co_name
        if place in self._known_codes:
            yield self._known_codes[place]
        # The bytecode can only match if we compile with the same `__future__` flags as Python did.
        flags = code.co_flags & _FUTURE_FLAGS | _TOP_LEVEL_AWAIT
        body = self._tree.body
        own = [statement for statement in body if (statement.end_lineno or 0) >= code.co_firstlineno][:1]
        imports = [statement for statement in body if isinstance(statement, ast.Import | ast.ImportFrom)]
        for statements in (imports + own, body, own):
            if compiled := self._codes_in(tuple(statements), flags).get(place):
                yield compiled

    def _codes_in(self, statements: tuple[ast.stmt, ...], flags: int) -> dict[tuple[int, str], CodeType]:
        """Compile top-level statements, and return their code objects by place. Return {} if they do not compile."""
        if statements not in self._codes:
            try:
                with _warnings_lock, warnings.catch_warnings(action="ignore"):
                    module = compile(ast.Module(list(statements), []), self._file, "exec", flags, dont_inherit=True)
                self._codes[statements] = dict(_nested_codes(module))
            except SyntaxError, ValueError:
                self._codes[statements] = {}
        return self._codes[statements]


def quietly_parsed(text: str, file: str = "<unknown>") -> ast.Module:
    """Parse source without warnings. Python has already shown them, when it first compiled this source."""
    with _warnings_lock, warnings.catch_warnings(action="ignore"):
        return ast.parse(text, file)


def function_syntax(function: FunctionType) -> Definition:
    """Return the syntax tree of a function. Its line and column numbers are those of the function's file.

    Raises:
        SourceNotAvailable: there is no source, or it does not match the imported function.
    """
    known = _found_syntax.get(function)
    if known is None or known[0] is not function.__code__:
        known = _found_syntax[function] = function.__code__, _read_syntax(function)
    return known[1]


def _read_syntax(function: FunctionType) -> Definition:
    code = function.__code__
    lines = _read_lines(code, function.__globals__)
    syntax = _source_file(code.co_filename, lines).find(code)
    if syntax is None and lines:
        # `linecache` may hold an outdated version of the file, so we refresh it and try again.
        linecache.checkcache(code.co_filename)
        source = _source_file(code.co_filename, _read_lines(code, function.__globals__))
        syntax = source.find(code) or source.find_by_bytecode_file(code, function.__globals__)
    if syntax is not None:
        return syntax
    # Several texts can share a made-up name such as "<string>". A mismatch then means that we found the wrong text, not that a file has
    # changed.
    if not lines or code.co_filename.startswith("<"):
        hint = _NO_SOURCE_HINT if ipython_shell() is None or not code.co_filename.startswith("<") else _NO_SOURCE_IN_CELL_HINT
        raise SourceNotAvailable(f"cannot find the source of {_described(function)}", _span(code), hint=hint)
    message = f"line {code.co_firstlineno} of {code.co_filename} does not match the {function.__qualname__} that Python imported"
    raise SourceNotAvailable(message, _span(code), hint=_OTHER_SOURCE_HINT)


def remembered_syntax(function: FunctionType) -> Definition | None:
    """Return the syntax tree of a function from `lines_of` its file, even if the file has changed since. Return None if there is none."""
    code = function.__code__
    return _source_file(code.co_filename, lines_of(code.co_filename)).functions.get((code.co_firstlineno, code.co_name))


def class_syntax(name: str, frame: FrameType) -> ast.ClassDef | None:
    """Return the syntax tree of the class statement that a frame is executing, or None if the statement or its source cannot be found."""
    if frame.f_code.co_name == "<module>":
        linecache.checkcache(frame.f_code.co_filename)  # In a reload, `linecache` still has the text from before the edit.
    lines = _read_lines(frame.f_code, frame.f_globals)
    classes = _source_file(frame.f_code.co_filename, lines).classes
    return next((node for node in classes if node.name == name and _first_line(node) <= frame.f_lineno <= node.body[0].lineno), None)


def exec_source(text: str, namespace: dict[str, Any] | None = None, name: str | None = None) -> dict[str, Any]:
    """Run Python source that defines Bloom classes. `exec` cannot do that, because bloompy must read the text of the rules.

    Args:
        text: the source.
        namespace: the global variables of the source. By default, the source runs in a fresh namespace.
        name: the file name to show in errors.

    Returns:
        the global variables, including everything that the source defines.
    """
    name = name or f"<bloompy source {next(_source_numbers)}>"
    lines = _split_lines(text)
    # The entry is (size, mtime, lines, name). Without an mtime, `linecache.checkcache` never discards it.
    linecache.cache[name] = (len(text), None, lines, name)
    namespace = {"__name__": "__bloompy_source__"} if namespace is None else namespace
    code = compile(text, name, "exec", dont_inherit=True)
    _compiled_texts[name] = lines, code
    try:
        exec(code, namespace)
    finally:
        _compiled_texts.pop(name, None)
    return namespace


def lines_of(file: str) -> list[str]:
    """Return the lines of a file as they were when its rules were compiled.

    If this process has not parsed the file, for example because the rules came from the disk cache, read the file now.
    """
    cached = _texts.get(file)
    return cached.lines if cached is not None else linecache.getlines(file)


def _described(function: FunctionType) -> str:
    return f"{function.__qualname__} in {function.__code__.co_filename}"


def _span(code: CodeType) -> Span:
    return Span.of_code(code)


def _source_file(file: str, lines: list[str]) -> _SourceFile:
    """Return the parsed file from the cache. Parse it first if it is not cached yet, or if its lines have changed."""
    cached = _texts.get(file)
    # `linecache` usually returns the same list again, so the `is` test spares us comparing all lines.
    if cached is None or (cached.lines is not lines and cached.lines != lines):
        cached = _texts[file] = _SourceFile(file, lines)
    return cached


def _split_lines(text: str) -> list[str]:
    """Split a text into lines as Python's parser does. `str.splitlines` would also split at a form feed."""
    return StringIO(text, newline=None).readlines()


def _read_lines(code: CodeType, namespace: dict[str, Any]) -> list[str]:
    """Return the lines of the file or input that has this code, or [] if there is no source.

    `namespace` has the globals of the code. `linecache` needs them to find a source in a zip archive.
    """
    name = code.co_filename
    # Python keeps the text of `-c`, and the inputs at its prompt, by code object.
    # `inspect` asks the same private function, but not for the frame of a class.
    lines: list[str] = linecache._getlines_from_code(code)  # type: ignore[attr-defined]
    if not lines:
        return linecache.getlines(name, namespace)
    # Errors and explanations look up their lines by the name alone. But each text that `exec` runs is called "<string>", too.
    if name != "<string>" or namespace.get("__name__") == "__main__":
        linecache.cache[name] = (sum(map(len, lines)), None, lines, name)
    return lines


def _definitions(tree: ast.Module) -> Iterator[Definition | ast.ClassDef]:
    """Yield every function and class definition, at any depth. We skip expressions, which cannot contain definitions."""
    stack: list[ast.AST] = [tree]
    while stack:
        node = stack.pop()
        if type(node) in _SIMPLE_STATEMENTS:
            continue
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            yield node
        for part in ("body", "orelse", "finalbody", "handlers", "cases"):
            children = getattr(node, part, ())
            stack.extend(children if isinstance(children, list) else ())


def _first_line(node: Definition | ast.ClassDef) -> int:
    """Return the first line of a definition, including its decorators.

    This matches the `co_firstlineno` of the definition's code object.
    """
    return min([node.lineno, *(decorator.lineno for decorator in node.decorator_list)])


def _nested_codes(code: CodeType) -> Iterator[tuple[tuple[int, str], CodeType]]:
    """Yield ((first line, name), code object) for all code objects that are nested in `code`, at any depth."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield (constant.co_firstlineno, constant.co_name), constant
            yield from _nested_codes(constant)


def _same_code(first: CodeType, second: CodeType) -> bool:
    """Return whether two code objects have the same bytecode, names and constants. Their source positions may differ."""
    if (first.co_names, first.co_freevars, first.co_varnames) != (second.co_names, second.co_freevars, second.co_varnames):
        return False
    if first.co_code != second.co_code or len(first.co_consts) != len(second.co_consts):
        return False
    pairs = zip(first.co_consts, second.co_consts, strict=True)
    return all(_same_code(a, b) if isinstance(a, CodeType) and isinstance(b, CodeType) else type(a) is type(b) and a == b for a, b in pairs)

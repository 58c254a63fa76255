"""Puts the playground into the site, and links to it. The playground needs Node.js; without it, the site says that it has none.

In a page, `<!-- run this: NAME -->` becomes a button that opens the example of this name. `<!-- if there is no playground -->` becomes a
note in a site without one.
"""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from typing import TYPE_CHECKING

from docs.playground.build import build
from docs.playground.examples import EXAMPLES
from docs.playground.toolchain import BuildError, has_node

if TYPE_CHECKING:
    from sphinx.application import Sphinx
    from sphinx.config import Config

RUN_THIS = re.compile(r"<!-- run this: (\S+) -->")

_MANUAL = "start/install"
_INDEX = "playground/index.html"
_IF_MISSING = "<!-- if there is no playground -->"
_MISSING = "This site was built without the playground. To include it, install Node.js, and build the site again."
_BUILDERS = ("html", "dirhtml")
"""The builders that write a site. Others, such as the one that only checks for warnings, do not wait for the playground."""


def setup(app: Sphinx) -> None:
    """Connect the steps to the build. `-D playground=0` leaves the playground out."""
    app.add_config_value("playground", True, "env")
    app.connect("config-inited", _look_for_node)
    app.connect("source-read", _replace_marks)
    app.connect("build-finished", _copy_playground)


def with_links(text: str, url: str | None) -> str:
    """Return a page with its marks replaced. `url` leads from the page to the playground, and is None if there is none.

    Raises:
        ValueError: a mark names an example that the playground lacks.
    """

    def button(mark: re.Match[str]) -> str:
        if mark[1] not in EXAMPLES:
            raise ValueError(f"{mark[0]} names no example: add it to docs/playground/examples.py")
        return "" if url is None else f'<p><a class="run-this" href="{url}#example={mark[1]}">Run this</a> in your browser</p>'

    return RUN_THIS.sub(button, text).replace(_IF_MISSING, f":::{{note}}\n{_MISSING}\n:::" if url is None else "")


def _look_for_node(app: Sphinx, config: Config) -> None:
    if config.playground and not has_node():
        config.playground = False
        # This is not a warning, because `-W` would then fail the build. Unlike a log line, it also appears with `--quiet`.
        print("Node.js is not installed, so the site is built without the playground.")


def _replace_marks(app: Sphinx, page: str, source: list[str]) -> None:
    to_root = "../" * app.builder.get_target_uri(page).count("/")
    source[0] = with_links(source[0], f"{to_root}{_INDEX}" if app.config.playground else None)


def _copy_playground(app: Sphinx, error: Exception | None) -> None:
    """Build the playground, copy it into the site, and let it link to its manual."""
    from sphinx.errors import ExtensionError

    if error is not None or app.builder.name not in _BUILDERS:
        return
    index = Path(app.outdir, _INDEX)
    shutil.rmtree(index.parent, ignore_errors=True)
    if not app.config.playground:
        return
    try:
        shutil.copytree(build(), index.parent)
    except BuildError as problem:
        raise ExtensionError(f"{problem}\nTo build the site without the playground, add `-D playground=0`.") from None
    link = f'<a href="../{app.builder.get_target_uri(_MANUAL)}">Docs</a>'
    index.write_text(index.read_text(encoding="utf-8").replace("<!-- manual -->", link), encoding="utf-8")

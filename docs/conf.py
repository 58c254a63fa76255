"""The site of these docs: `sphinx-build docs build/docs`, then open `build/docs/index.html`."""

from __future__ import annotations

import gc
import sys
from importlib.metadata import version as version_of
from pathlib import Path

from sphinx.application import Sphinx

# Sphinx runs this file from its own folder, so the imports below have to wait for this line.
sys.path.insert(0, str(Path(__file__).parents[1]))

from bloompy.base.markup import theme  # noqa: E402
from docs.making import aliases, commands, core, docstrings, errors, members, names, playground_links, programs  # noqa: E402

# The trees of all pages stay until the end. At its usual pace, the garbage collector would scan them again and again.
gc.set_threshold(200_000)

project = "bloompy"
author = "the bloompy authors"
copyright = "2025, the bloompy authors"
version = release = version_of("bloompy")

extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon", "sphinx_copybutton"]
exclude_patterns = ["making", "playground"]
suppress_warnings = ["ref.python"]  # types of one name in several modules
smartquotes = False
nitpick_ignore_regex = [
    (r"py:.*", r"(?!bloompy).*"),  # what Python and other libraries have is documented there
    (r"py:.*", r"bloompy.*\.[A-Z][a-z]?"),  # a variable for types
    (r"py:.*", r"bloompy\.(engine|language\.(analysis|compiler|ir)|schema|sim\.(clock|network)|testing\.model_checker)\..*"),  # inside
    (r"py:.*", r"bloompy_(fs\.rules|paxos\.snapshots)\..*|bloompy.*\._\w+"),
]

myst_enable_extensions = ["attrs_inline", "colon_fence"]
myst_heading_anchors = 3
myst_links_external_new_tab = False

autodoc_class_signature = "mixed"
autodoc_default_options = {"members": True, "show-inheritance": True}  # making/members.toml says which members
autodoc_member_order = "bysource"
autodoc_typehints = "signature"
autodoc_typehints_format = "short"
python_display_short_literal_types = True
python_maximum_signature_line_length = 88
napoleon_custom_sections = [(name, "params_style") for name in (*docstrings.SECTIONS[:4], "Attributes")]
napoleon_use_param = False

html_theme = "furo"
html_title = "bloompy"
html_copy_source = False
html_show_copyright = False
html_show_sphinx = False
html_theme_options = {
    f"{scheme}_css_variables": {
        "font-stack": theme.SANS,
        "font-stack--monospace": theme.MONO,
        "color-brand-primary": colours["ask"],
        "color-brand-content": colours["ask"],
        "color-background-primary": colours["sheet"],
        "color-background-secondary": colours["back"],
        "color-foreground-primary": colours["ink"],
        "color-foreground-secondary": colours["dim"],
    }
    for scheme, colours in (("light", theme.LIGHT), ("dark", theme.DARK))
}
html_static_path = ["making/look"]
html_css_files = ["look.css"]
copybutton_selector = "div:not(.highlight-text) > div.highlight > pre"


def setup(app: Sphinx) -> None:
    """Have the pages made that are made from the code."""
    for part in (aliases, commands, core, docstrings, errors, members, names, playground_links, programs):
        part.setup(app)

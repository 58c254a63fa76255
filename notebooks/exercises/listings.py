"""Shows the source of rule methods in a notebook."""

from inspect import getsource
from textwrap import dedent

from IPython.display import display
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import PythonLexer

# Jupyter would break a long line in the middle of a word.
_STYLE = "white-space:pre;overflow-x:auto;font-size:12px;margin:0;padding:8px;color:#1f2328;background:#f8f8f8"


def show(*methods):
    """Display the source of rule methods."""
    source = "\n".join(dedent(getsource(method.function)) for method in methods)
    colored = highlight(source, PythonLexer(), HtmlFormatter(noclasses=True, nowrap=True))
    display({"text/html": f"<pre style='{_STYLE}'>{colored}</pre>", "text/plain": source}, raw=True)

"""Opens a page in the user's browser, and checks whether a display is available."""

from __future__ import annotations

import os
import sys
import webbrowser
from pathlib import Path


def has_screen() -> bool:
    """Return whether the process runs in a terminal on a graphical desktop.

    Without a desktop, opening a page would start a text browser, which takes over the terminal.
    """
    has_desktop = sys.platform in ("darwin", "win32") or any(os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY"))
    return has_desktop and sys.stdout.isatty()


def open_in_browser(page: Path | str) -> bool:
    """Open a file or a URL in the browser. Return whether that succeeded."""
    try:
        return webbrowser.open(page if isinstance(page, str) else page.resolve().as_uri())
    except webbrowser.Error, OSError:
        return False

"""Presents a run as a web page.

This module only exports. The code is in `bloompy/search/pages/showing.py`.
"""

from bloompy.search.pages.showing import FORKS, save, show, site_of
from bloompy.ui.run_page_serving import Shown

__all__ = ["FORKS", "Shown", "save", "show", "site_of"]

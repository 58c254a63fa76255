"""The logs of NameNodes with links hold the paths of pinned writes, in the format of 0.5.0."""

from bloompy_fs.common.paths import LINKS_PROBE
from bloompy_fs.common.pinned_writes import split_pin, with_pin

LOGGED_PATH = "/.bloompy-pinned-4711/project/notes"


def test_a_logged_path_keeps_its_meaning():
    assert split_pin("chown", LOGGED_PATH) == ("/project/notes", 4711)


def test_clients_send_what_earlier_namenodes_understand():
    assert with_pin("/project/notes", 4711) == LOGGED_PATH
    assert LINKS_PROBE == "/.bloompy-redirects-paths"

"""The links that earlier playgrounds shared still open, and their replay tokens still fail."""

import json
import subprocess
from pathlib import Path

import pytest

from docs.playground.runner.file_run import FileRun
from docs.playground.runner.messages import Request
from docs.playground.toolchain import HERE, has_node

pytestmark = pytest.mark.slow

KEPT = sorted(Path(__file__).with_name("playground_links").glob("*.txt"))


@pytest.mark.skipif(not has_node(), reason="Node.js is not installed")
@pytest.mark.parametrize("path", KEPT, ids=lambda path: path.stem)
def test_a_kept_link_repeats_its_failure(path):
    script = f'import {{ parseHash }} from "{(HERE / "page" / "links.js").as_uri()}"; console.log(JSON.stringify(await parseHash(process.argv[1])))'
    command = ["node", "--input-type=module", "--eval", script, path.read_text().strip()]
    shared = json.loads(subprocess.run(command, capture_output=True, text=True, check=True).stdout)["shared"]
    result = FileRun(Request("shared.py", shared["source"], shared["test"], shared["replay"])).run()
    assert (result.verdict, result.summary.partition(".")[0]) == ("failed", "The run of the link fails here, too")

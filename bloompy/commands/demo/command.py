"""The command `bloompy demo`, and the function `run`, which runs the demo from Python."""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Sequence
from pathlib import Path

import click

from bloompy.commands.command_base import ConfigurableCommand
from bloompy.commands.demo.progress_output import Screen
from bloompy.commands.existing_path import ExistingPath
from bloompy.commands.output import as_click_error
from bloompy.commands.serving.stop_signals import Terminated, termination
from bloompy.errors import BloomError

_EXIT_AFTER_SIGNAL = 128


@click.command(cls=ConfigurableCommand)
@click.argument("files", nargs=-1, type=ExistingPath(dir_okay=False))
@click.option("--in-process", is_flag=True, help="Run the servers as threads of this process.")
@click.option("--replicated", is_flag=True, help="Run three NameNodes instead of one, and also kill their leader, twice.")
@click.option("--encoding", help="The encoding of FILES, such as cp1252. The default is Unicode.")
def demo(files: tuple[Path, ...], in_process: bool, replicated: bool, encoding: str | None) -> None:
    """Start a small cluster on this machine, kill a server, and still count every word of FILES.

    Without FILES, the demo uses Python's language reference. It starts a NameNode, three DataNodes, a JobTracker and two TaskTrackers,
    kills one DataNode while the job is running, and compares the result with a count in plain Python. It cleans up after itself when it is
    done.
    """
    try:
        with termination():
            run(files, in_process=in_process, replicated=replicated, encoding=encoding)
    except Terminated:
        sys.exit(_EXIT_AFTER_SIGNAL + signal.SIGTERM)
    except KeyboardInterrupt:
        click.echo("\nstopped   interrupted, and removed the cluster")
        sys.exit(_EXIT_AFTER_SIGNAL + signal.SIGINT)
    except (BloomError, OSError, RuntimeError) as error:
        raise as_click_error(error) from error


def run(files: Sequence[Path] = (), *, in_process: bool = False, replicated: bool = False, encoding: str | None = None) -> None:
    """Run the demo from a notebook or a program.

    Args:
        files: the files whose words are counted. By default, the demo counts Python's language reference.
        in_process: run the servers as threads of this process.
        replicated: run three replicas of the NameNode, and kill the leader once during the upload and once during the job.
        encoding: the encoding of files that have no byte-order mark. The default is Unicode.

    Raises:
        click.ClickException, BloomError, OSError, RuntimeError: if the demo fails. If one of its steps fails, the last lines of the
            servers' logs are first written to standard error.
    """
    from bloompy.commands.demo.cluster import DemoCluster
    from bloompy.commands.demo.scenario import DemoScenario
    from bloompy.commands.demo.word_count_input import write_reference
    from bloompy.commands.serving.launchers import temporary_directory
    from bloompy.runtime.machine.unix_only import require_unix  # Deferred, because shell completion imports this module too.

    require_unix("the demo")
    started = time.monotonic()
    screen = Screen()
    cluster = DemoCluster(not in_process, replicated)
    screen.done("cluster", f"starting {cluster.description}")
    with cluster, temporary_directory("bloompy-demo-text-") as directory:
        screen.done("", f"ready after {time.monotonic() - started:.1f} s")
        try:
            DemoScenario(cluster, files or [write_reference(Path(directory))], screen, replicated, encoding).run()
        except Exception:
            click.echo(cluster.logs(), err=True)
            raise
    screen.done("done", f"finished in {time.monotonic() - started:.1f} s, and removed everything")

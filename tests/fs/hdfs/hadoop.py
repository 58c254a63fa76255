"""Programs of Hadoop's world, unmodified, as tests find and start them. The docstring of `test_clients.py` says how to get them."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple, NoReturn

import pytest

from benchmarks import hdfs

JAVAS = "2.7.3", "3.5.0"
LIMIT_S = 900
"""No program of these tests runs for so long, unless it hangs."""
_SHORT_LIVED = "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"
"""Options for a Java that lives for seconds. Its optimising compiler and its concurrent collector would cost more than they save."""
_SNAKEBITE = r"""
import gc, os, runpy, sys, snakebite.commandlineparser
gc.freeze()
for line in sys.stdin:
    if not os.fork():
        sys.argv = line.rstrip("\n").split("\t")
        runpy.run_path(sys.argv[0])
        break
    print(f"\n\0{os.waitstatus_to_exitcode(os.wait()[1])}")
"""
"""Imports snakebite once for all commands, since that takes longest."""


class Done(NamedTuple):
    """What a command has printed, and its exit status."""

    output: str
    exit_code: int


Run = Callable[..., Done]


def lacking(what: str) -> NoReturn:
    """Skip a test for want of a program."""
    pytest.skip(f"needs {what}: see tests/fs/hdfs/test_clients.py")


def environment(folder: Path, **variables: str) -> dict[str, str]:
    """In it a client sees no configuration of this machine's user, and so no other NameNode."""
    return {"PATH": os.environ["PATH"], "HOME": str(folder), "HADOOP_CONF_DIR": str(folder), "LANG": "C.UTF-8", **variables}


@contextmanager
def _one_process(command: Sequence[str], folder: Path, *first: str) -> Iterator[Run]:
    """A program that reads commands, and ends the output of each with a zero byte and the exit status. Commands begin with `first`."""
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "encoding": "utf-8"}
    with ended(subprocess.Popen(command, cwd=folder, env=environment(folder), **pipes)) as process:

        def run(*words: str, input: str = "") -> Done:
            print(*first, *words, sep="\t", file=process.stdin, flush=True)
            output = ""
            for line in process.stdout or ():
                if line.startswith("\0"):
                    return Done(output, int(line[1:]))
                output += line
            raise RuntimeError(f"{command[0]} has ended:\n{output}")

        yield run


@contextmanager
def ended(client: subprocess.Popen[str]) -> Iterator[subprocess.Popen[str]]:
    """A client that does not outlive its test."""
    with client:
        try:
            yield client
        finally:
            client.kill()


def go(folder: Path, address: str) -> Run:
    """The commands of hdfs-cli."""

    def run(*words: str, input: str = "") -> Done:
        done = subprocess.run(["hdfs", *words], cwd=folder, env=environment(folder, HADOOP_NAMENODE=address), stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, encoding="utf-8", timeout=LIMIT_S)  # fmt: skip
        return Done(done.stdout, done.returncode)

    if not shutil.which("hdfs") or "Valid commands" not in run("--help").output:  # Hadoop's own script has the same name
        lacking("hdfs-cli")
    return run


def snakebite(folder: Path, address: str) -> AbstractContextManager[Run]:
    """The commands of snakebite, run by the Python of its own environment."""
    program = Path(shutil.which("snakebite") or lacking("snakebite")).resolve()
    host, _, port = address.partition(":")
    # Python warns of snakebite's source when it first compiles it, and that would be part of the first command's output.
    python = [str(program.with_name("python")), "-W", "ignore::SyntaxWarning"]
    return _one_process([*python, "-uc", _SNAKEBITE], folder, str(program), "--namenode", host, "--port", port)


def spark_home() -> Path:
    """The folder with Spark's `bin` and `jars`."""
    installed = find_spec("pyspark")
    home = os.environ.get("SPARK_HOME") or (installed and Path(installed.origin or "").parent)
    return Path(home) if home and shutil.which("java") else lacking("a Java and Spark")


def spark_submit(folder: Path, *words: str) -> subprocess.Popen[str]:
    """Start Spark on this machine, with the configuration of Hadoop that a folder has. Its log is in that folder, too."""
    home = spark_home()
    variables = {"SPARK_HOME": str(home), "HADOOP_CONF_DIR": str(folder), "PYSPARK_PYTHON": sys.executable, "SPARK_LOCAL_IP": "127.0.0.1"}
    variables["JAVA_TOOL_OPTIONS"] = " ".join(_SHORT_LIVED)
    variables["PYTHONWARNINGS"] = "ignore::FutureWarning"  # Spark warns of pandas 3, and mixes that into what the script prints.
    command = [str(home / "bin" / "spark-submit"), "--master", "local[2]", "--conf", "spark.ui.enabled=false", *words]
    with (folder / "spark.log").open("w") as log:
        return subprocess.Popen(command, cwd=folder, env=os.environ | variables, stdout=subprocess.PIPE, stderr=log, text=True)


def java(version: str, folder: Path) -> list[str]:
    """The command that runs Java with Hadoop's client, and with the configuration that a folder has."""
    if version == "2.7.3":
        jars = hdfs.jars() if hdfs.installed() else lacking(f"a Java and {hdfs.VARIABLE}")
    else:
        names = f"hadoop-client-*-{version}.jar", "slf4j-api-*.jar", "jcl-over-slf4j-*.jar"
        jars = [jar for name in names for jar in (spark_home() / "jars").glob(name)]
    (folder / "log4j.properties").write_text("log4j.rootLogger=OFF\n")
    return ["java", *_SHORT_LIVED, "-Dfile.encoding=UTF-8", "-Duser.timezone=UTC", "-cp", os.pathsep.join(map(str, [folder, *jars]))]


def configure(folder: Path, properties: Mapping[str, Any]) -> None:
    """Write the configuration of Java's clients."""
    entries = "".join(f"<property><name>{name}</name><value>{value}</value></property>" for name, value in properties.items())
    for name in ("core-site.xml", "hdfs-site.xml"):  # each property counts in one of them
        (folder / name).write_text(f"<configuration>{entries}</configuration>")


def configure_namenodes(folder: Path, addresses: Sequence[str]) -> None:
    """Write the configuration of `docs/hdfs.md`, with which Java's clients know three NameNodes as `hdfs://files`."""
    page = (Path(__file__).parents[3] / "docs" / "hdfs.md").read_text(encoding="utf-8")
    actual = {f"h{number}:9000": address for number, address in enumerate(addresses, 1)}
    shown = re.findall(r"<name>(.*?)</name>\s*<value>(.*?)</value>", page)
    configure(folder, {name: actual.get(value, value) for name, value in shown})


@contextmanager
def java_shell(version: str, folder: Path, address: str) -> Iterator[Run]:
    """The commands of `hdfs dfs`."""
    configure(folder, {"fs.defaultFS": f"hdfs://{address}", "dfs.replication": 1})
    with _one_process([*java(version, folder), str(Path(__file__).with_name("Shell.java"))], folder) as run:
        run("-ls", "/")  # with the first command, Java tells how it logs
        yield run

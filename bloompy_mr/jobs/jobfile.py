"""A job as it travels: pickled functions, what they run on, and the signature of a submitter who has the cluster's secret.

Unpickling runs code, so it happens in one place only, `load`, which is called in worker processes and checks the
signature first. JobTracker and TaskTracker pass the bytes on unread.
"""

from __future__ import annotations

import os
import secrets
import socket
import sys
import threading
from collections import ChainMap
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache
from io import BytesIO
from types import CodeType, ModuleType
from typing import Any

import cloudpickle  # type: ignore[import-untyped]
import msgspec

from bloompy_mr.data import classes
from bloompy_mr.errors import JobError, SignatureRefused
from bloompy_mr.jobs.job import Job
from bloompy_mr.jobs.signature import PYTHON, is_signed, other_python, sign
from bloompy_mr.jobs.work import Work
from bloompy_mr.places.output import Output, workplace_of
from bloompy_mr.places.splits import Split


class SideFile(msgspec.Struct, frozen=True, array_like=True):
    """A file that functions open.

    Attributes:
        names: by which a task finds it in its working directory.
        path: where trackers get it.
        digest: SHA-256 of what is in it, in hexadecimal digits.
    """

    names: tuple[str, ...]
    path: str
    digest: str


class Settings(msgspec.Struct, frozen=True):
    """What a job runs on.

    Attributes:
        splits: one map task each, in order.
        output: directory of the part files; "" for a job that writes none.
        nonce: makes every signature one of its own.
        workplace: directory of this job alone, in which its output is made.
        side_files: those that its functions open.
        early: numbers of maps. Once the first so many are done, reduce tasks answer from what these have for them; see `early`.
        run, fills: that of a flow of which the job is a step, and the collections that this fills.
        python: the version for which its functions are compiled, such as "3.11"; "" if workers import them all.
        session: jobs with the same one may share worker processes; "" for a job that shares none.
    """

    splits: tuple[Split, ...]
    output: str
    reduces: int
    nonce: str = ""
    workplace: str = ""
    side_files: tuple[SideFile, ...] = ()
    early: tuple[int, ...] = ()
    run: str = ""
    fills: tuple[str, ...] = ()
    python: str = ""
    session: str = ""

    @property
    def parts(self) -> int:
        """How many tasks write a part of the output."""
        return self.reduces or len(self.splits)


class JobFile(msgspec.Struct, frozen=True):
    """A signed job."""

    code: bytes
    settings: bytes
    signature: bytes


def make(
    job: Job | Work,
    splits: tuple[Split, ...],
    output: str,
    secret: bytes,
    sent: Callable[[str], tuple[SideFile, ...]] | None = None,
    **more: Any,
) -> JobFile:
    """Pickle and sign a job.

    Args:
        secret: the cluster's.
        sent: puts its side files where trackers find them, given the job's workplace.

    Raises:
        JobError: something that its functions refer to cannot be pickled.
    """
    nonce = secrets.token_hex(8)
    workplace = workplace_of(output, nonce)
    try:
        code = pickled(job)
    except Exception as error:
        hint = "its functions must not refer to open files, sockets, locks or running programs"
        raise JobError(f"job {job.name!r} cannot be pickled: {error}", hint=hint) from error
    side_files = sent(workplace) if sent else ()
    python = PYTHON if _made.__name__.encode() in code else ""
    settings = msgspec.json.encode(Settings(splits, output, job.reduce_tasks, nonce, workplace, side_files, python=python, **more))
    return JobFile(code, settings, sign(secret, code, settings))


def without_output(work: Work, splits: tuple[Split, ...], session: str, secret: bytes) -> JobFile:
    """Sign a job whose map tasks deliver their results themselves. Workers must be able to import its work."""
    code = cloudpickle.dumps((work, []))
    settings = msgspec.json.encode(Settings(splits, "", 0, secrets.token_hex(8), python=PYTHON, session=session))
    return JobFile(code, settings, sign(secret, code, settings))


def settings_of(settings: bytes) -> Settings:
    """Settings whose signature was found right."""
    return msgspec.json.decode(settings, type=Settings)


def output_of(settings: bytes, fs_secret: bytes = b"") -> Output:
    """Where a job writes, from settings whose signature was found right."""
    found = settings_of(settings)
    return Output(found.output, found.workplace, fs_secret)


def load(file: JobFile, secret: bytes) -> tuple[Job | Work, Settings]:
    """The job, loaded only after its signature was found right. Only for worker processes.

    Raises:
        SignatureRefused: the signature is wrong.
        JobError: its functions are compiled for another version of Python.
    """
    if not is_signed(secret, file.code, file.settings, file.signature):
        raise SignatureRefused(
            "the job is not signed with this cluster's secret, and was not loaded", hint="submit it with the cluster's secret"
        )
    settings = settings_of(file.settings)
    if other := other_python(settings.python, f"the TaskTracker on {socket.gethostname()}"):
        raise JobError(other)
    job, own = cloudpickle.loads(file.code)
    if not isinstance(job, Job | Work):
        raise JobError(f"the job file contains a {type(job).__name__}, not a Job")
    classes.know(own)
    return job, settings


def pickled(job: Job | Work) -> bytes:
    """The job with the modules of its functions, and those that lie beside them, by value: workers could not import them."""
    with by_value(_own_modules(job.functions if isinstance(job, Job) else job.written)):
        file = BytesIO()
        pickler = Pickler(file)
        pickler.dump((job, pickler.classes))  # in this order: pickling the job finds them
        return file.getvalue()


_REGISTRY = threading.RLock()
"""cloudpickle has one list of such modules for all threads."""


@contextmanager
def by_value(modules: Iterable[ModuleType]) -> Iterator[None]:
    """Pickle the functions and classes of these modules whole meanwhile, not by name."""
    with _REGISTRY:
        known = cloudpickle.list_registry_pickle_by_value()
        added = {module for module in modules if module.__name__ not in known}
        for module in added:
            cloudpickle.register_pickle_by_value(module)
        try:
            yield
        finally:
            for module in added:
                cloudpickle.unregister_pickle_by_value(module)


def _with_file(code: CodeType) -> tuple[Callable[..., CodeType], tuple[Any, ...]]:
    make, arguments = cloudpickle.Pickler.dispatch_table[CodeType](code)
    return _made, (make, arguments, code.co_filename)


def _made(make: Callable[..., CodeType], arguments: tuple[Any, ...], file: str) -> CodeType:
    return make(*arguments).replace(co_filename=file)


_Cached = type(cache(len))


def _is_sent(obj: Any) -> bool:
    """Whether the workers could not import it."""
    module = sys.modules.get(obj.__module__ or "")
    return module is None or module.__name__ == "__main__" or is_users(module)


def _cached(function: Callable[..., Any], parameters: dict[str, Any]) -> Any:
    return lru_cache(**parameters)(function)


class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Says in which files functions stand, for the tracebacks that users see; cloudpickle by itself does not from 3.1.3 on.

    Attributes:
        classes: those that were pickled whole, since workers could not import them.
    """

    dispatch_table = ChainMap({CodeType: _with_file}, cloudpickle.Pickler.dispatch_table)

    def __init__(self, file: BytesIO) -> None:
        super().__init__(file)
        self.classes: list[type] = []

    def reducer_override(self, obj: Any) -> Any:
        """What is saved in place of functions and classes."""
        if isinstance(obj, _Cached) and _is_sent(obj):  # by itself it is saved by name only
            return _cached, (obj.__wrapped__, obj.cache_parameters())
        found = super().reducer_override(obj)
        if found is not NotImplemented and isinstance(obj, type) and obj.__module__ != "builtins":
            self.classes.append(obj)
        return found


def _own_modules(written: Iterable[Any]) -> list[ModuleType]:
    named = [sys.modules.get(getattr(one, "__module__", None) or "") for one in written]
    roots = {os.path.dirname(_file_of(module)) for module in named if module is not None and is_users(module)}
    beside = [module for module in list(sys.modules.values()) if is_users(module) and os.path.dirname(_file_of(module)) in roots]
    return [module for module in beside if module.__name__ != "__main__"]  # cloudpickle sends that one by value anyway


def is_users(module: ModuleType) -> bool:
    """Whether the module may be missing where workers run: it is no installed package and not ours."""
    name = getattr(module, "__name__", "").partition(".")[0]
    if name in sys.stdlib_module_names or name in ("bloompy", "bloompy_fs", "bloompy_mr"):
        return False
    file = _file_of(module)
    return bool(file) and "site-packages" not in file and "dist-packages" not in file


def _file_of(module: ModuleType) -> str:
    return os.path.abspath(file) if isinstance(file := getattr(module, "__file__", None), str) else ""

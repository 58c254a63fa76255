"""Carries the settings of Python that a function's result depends on, from the caller's process to a worker.

`docs/mapreduce.md` lists these settings, and those that stay behind. Stored jobs hold a `CallerState`, so a new field needs a default.
"""

from __future__ import annotations

import csv
import decimal
import locale
import os
import socket
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack, chdir, suppress
from typing import Any, Self

import msgspec

from bloompy.base.os_compat import reload_time_zone
from bloompy.runtime.machine import current_machine
from bloompy_mr.errors import JobError

_LOCALE_CATEGORIES = ("LC_COLLATE", "LC_MONETARY", "LC_NUMERIC", "LC_TIME")
"""Only a program's own call of `setlocale` changes these. Python itself sets LC_CTYPE, to match the machine's files and terminal."""
_NUMPY_DEFAULTS: dict[str, Any] = {"divide": "warn", "over": "warn", "under": "ignore", "invalid": "warn"}


def lack(setting: str, remedy: str) -> JobError:
    """Return the error for a worker that lacks a setting of the caller. With its own setting, it might compute another result."""
    return JobError(f"{socket.gethostname()} lacks your {setting}", hint=remedy)


class DecimalSettings(msgspec.Struct, frozen=True):
    """A `decimal.Context` without its flags, which only tell of earlier calculations. `traps` has the names of the trapped signals."""

    precision: int
    rounding: str
    min_exponent: int
    max_exponent: int
    capitals: int
    clamp: int
    traps: tuple[str, ...]

    @classmethod
    def current(cls) -> Self:
        """Return the settings of the current context."""
        context = decimal.getcontext()
        traps = sorted(signal.__name__ for signal, is_trapped in context.traps.items() if is_trapped)
        return cls(context.prec, context.rounding, context.Emin, context.Emax, context.capitals, context.clamp, tuple(traps))

    def context(self) -> decimal.Context:
        """Return a new context with these settings."""
        traps = [getattr(decimal, name) for name in self.traps]
        return decimal.Context(self.precision, self.rounding, self.min_exponent, self.max_exponent, self.capitals, self.clamp, traps=traps)


class LocalZone(msgspec.Struct, frozen=True):
    """The local time zone of a process.

    Attributes:
        name: a value for the variable TZ, or "" if the machine does not tell the name of its zone.
        offsets_s: the offsets of winter and summer time. A machine takes an unknown name for UTC, and only these show that.
    """

    name: str
    offsets_s: tuple[int, int]

    @classmethod
    def current(cls) -> Self:
        """Return the zone that TZ names, or else that of the machine."""
        name = os.environ.get("TZ")
        if name is None:
            with suppress(OSError):
                name = os.readlink("/etc/localtime").partition("zoneinfo/")[2]
        return cls(name or "", (time.timezone, time.altzone))


class CallerState(msgspec.Struct, frozen=True):
    """The settings of the thread that submits a job or a call.

    Attributes:
        zone: the local time zone, or None in a simulation, and in the jobs of 0.7.0 and earlier unless TZ was set.
        locales: the locale of each category, such as "LC_TIME".
        numpy_errors: the arguments of `numpy.errstate` that differ from the defaults.
        directory: the working directory, as bytes because its name may not be Unicode. If it is empty, workers keep their own.
    """

    decimals: DecimalSettings
    zone: LocalZone | None
    locales: dict[str, str]
    numpy_errors: dict[str, str]
    int_max_str_digits: int
    csv_field_size_limit: int
    recursion_limit: int
    directory: bytes = b""

    @classmethod
    def current(cls) -> Self:
        """Return the settings of the caller."""
        return cls(
            decimals=DecimalSettings.current(),
            zone=LocalZone.current() if current_machine().owns_interpreter else None,
            locales={category: locale.setlocale(getattr(locale, category)) for category in _LOCALE_CATEGORIES},
            numpy_errors=_changed_numpy_errors(),
            int_max_str_digits=sys.get_int_max_str_digits(),
            csv_field_size_limit=csv.field_size_limit(),
            recursion_limit=sys.getrecursionlimit(),
        )

    @classmethod
    def of_flow(cls) -> Self:
        """Also return the working directory. A flow has that if its input is small, since it then runs here."""
        return msgspec.structs.replace(cls.current(), zone=LocalZone.current(), directory=os.fsencode(current_directory()))

    def fingerprint(self) -> bytes:
        """Return the bytes that must be equal if a later run reuses a result.

        They leave out the directory and the recursion limit, which differ between a script and a notebook that share their steps.
        """
        return msgspec.json.encode(msgspec.structs.replace(self, directory=b"", recursion_limit=0))

    def run[T](self, function: Callable[[], T]) -> T:
        """Call a function with these settings, and return its result."""
        with ExitStack() as undo:
            self.apply(undo)
            return function()

    def apply(self, undo: ExitStack) -> None:
        """Give this process the settings until `undo` is closed. Raise JobError if this machine lacks the time zone or a locale.

        Closing `undo` also undoes the changes that other code has made to these settings meanwhile.
        """
        undo.enter_context(decimal.localcontext(self.decimals.context()))
        if self.directory:
            with suppress(OSError):  # Another machine may lack it. A function that opens a relative path then fails.
                undo.enter_context(chdir(self.directory))
        if not current_machine().owns_interpreter:  # The process shares the other settings with the caller.
            return
        self._set_limits(undo)
        undo.callback(_set_numpy_errors, _changed_numpy_errors())
        _set_numpy_errors(self.numpy_errors)
        self._set_zone(undo)
        self._set_locales(undo)

    def _set_limits(self, undo: ExitStack) -> None:
        undo.callback(sys.set_int_max_str_digits, sys.get_int_max_str_digits())
        sys.set_int_max_str_digits(self.int_max_str_digits)
        undo.callback(csv.field_size_limit, csv.field_size_limit())
        csv.field_size_limit(self.csv_field_size_limit)
        undo.callback(sys.setrecursionlimit, sys.getrecursionlimit())
        sys.setrecursionlimit(max(self.recursion_limit, sys.getrecursionlimit()))  # A lower limit might not fit the worker's own calls.

    def _set_zone(self, undo: ExitStack) -> None:
        undo.callback(_set_zone_variable, os.environ.get("TZ"))
        if self.zone is None or self.zone == LocalZone.current():
            return
        if self.zone.name:
            _set_zone_variable(self.zone.name)
        elif self.zone.offsets_s == (0, 0):  # The caller's machine doesn't name its zone, as is usual in a container.
            _set_zone_variable("UTC0")
        if LocalZone.current().offsets_s != self.zone.offsets_s:
            remedy = "install the time zones on all TaskTrackers, or set TZ to a zone that they have, such as UTC"
            raise lack(f"time zone {self.zone.name}".strip(), remedy)

    def _set_locales(self, undo: ExitStack) -> None:
        for category_name, name in self.locales.items():
            category = getattr(locale, category_name)
            undo.callback(locale.setlocale, category, locale.setlocale(category))
            try:
                locale.setlocale(category, name)
            except locale.Error:
                remedy = 'install it on all TaskTrackers, or call locale.setlocale(locale.LC_ALL, "C") before you submit'
                raise lack(f"locale {name}", remedy) from None


def current_directory() -> str:
    """Return the working directory of this process, or "" if it has been removed."""
    try:
        return os.getcwd()
    except OSError:
        return ""


def _set_zone_variable(name: str | None) -> None:
    if name == os.environ.get("TZ"):
        return
    if name is None:
        del os.environ["TZ"]
    else:
        os.environ["TZ"] = name
    reload_time_zone()


def _changed_numpy_errors() -> dict[str, str]:
    """Return how numpy's error state differs from its defaults. The modes that need a callback of the caller cannot travel."""
    get_modes = getattr(sys.modules.get("numpy"), "geterr", dict)
    return {kind: mode for kind, mode in get_modes().items() if mode not in (_NUMPY_DEFAULTS[kind], "call", "log")}


def _set_numpy_errors(changed: dict[str, Any]) -> None:
    if changed != _changed_numpy_errors():  # Most workers never need to import numpy.
        with suppress(ImportError):
            import numpy

            numpy.seterr(**(_NUMPY_DEFAULTS | changed))

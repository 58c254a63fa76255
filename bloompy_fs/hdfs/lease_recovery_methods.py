"""The RPC methods for files whose writer has died. The recovery itself is done by the rules in `rules/wings/recovery.py`."""

from __future__ import annotations

from bloompy_fs.common.argument_checks import path_of
from bloompy_fs.common.java_exceptions import RemoteException
from bloompy_fs.hdfs.rpc_handler_runner import Answer, MessageFields, RpcCall

_RECOVERY_S = 3.0
"""How long a call waits for a recovery to finish. HDFS itself does not wait at all, so its clients are prepared to retry."""


async def recover_lease(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `recoverLease`: close a file whose writer has died, and keep all data that the writer flushed.

    The result is false if the recovery is still waiting for DataNodes.
    """
    recovery = await call.ask("recover", path_of(request["src"]))
    if not recovery:
        return {"result": True}
    # We send this read only to wait for the next tick of the rules. After that tick, the tables show the recovery.
    await call.ask("exists", "/")
    return {"result": await call.until(lambda: recovery[0] not in call.program.recovering, _RECOVERY_S)}


async def wait_for_recovery(call: RpcCall, fid: int) -> None:
    """Wait until the current recovery of a file has finished, but at most `_RECOVERY_S`."""
    program = call.program
    # We send this read only to wait for the next tick of the rules. After that tick, the tables show the recovery.
    await call.ask("exists", "/")
    generations = [recovery.generation for recovery in program.recovering if recovery.fid == fid]
    await call.until(lambda: not any(generation in program.recovering for generation in generations), _RECOVERY_S)


async def is_file_closed(call: RpcCall, request: MessageFields) -> Answer:
    """Answer `isFileClosed`: the result is true if the file has no writer and is not being recovered."""
    path = path_of(request["src"])
    _, is_dir, *_, is_open = await call.ask("stat", path)
    if is_dir:
        raise RemoteException("FileNotFoundException", f"Path is not a file: {path}")
    return {"result": not is_open}

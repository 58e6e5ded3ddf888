"""``serve`` answers requests on its standard input, one line of JSON each. ``guard`` is the container's main process.

The rules must never outlive the proxy. ``serve`` removes them when its input ends, or stays silent for `SILENCE`
seconds. ``guard`` removes them when ``serve`` was killed, or the pod is deleted.
"""

from __future__ import annotations

import asyncio
import fcntl
import json
import os
import resource
import signal
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from pytest_k8sha.faults.calls.agent import iptables
from pytest_k8sha.faults.calls.agent.network import Network
from pytest_k8sha.faults.calls.agent.pod import Pod

SILENCE = 30.0
_STATE = Path("/run/k8sha/pods")
"""The UIDs of the pods that may have rules. ``serve`` holds a lock on the file."""


async def _answer(request: dict[str, Any], pods: dict[str, Pod], chain: str) -> dict[str, Any]:
    """Handles one request: resolves a host name, or configures the pods and returns their reports."""
    if "resolve" in request:
        try:
            entries = await asyncio.get_running_loop().getaddrinfo(
                request["resolve"], None, type=socket.SOCK_STREAM
            )
        except socket.gaierror:
            entries = []
        return {"addresses": sorted({address[0] for *_, address in entries})}

    reports = {}
    for uid, settings in request["pods"].items():
        if uid not in pods:
            try:
                pods[uid] = Pod(Network(uid, chain))
            except LookupError:
                continue
            with _STATE.open("a") as state:
                state.write(f"{uid}\n")

        await pods[uid].configure(settings)
        reports[uid] = pods[uid].report()
    return {"pods": reports}


async def _stop(pods: list[Pod]) -> None:
    """Stops intercepting, and removes the rules of all pods.

    Closes the connections before the last rule is gone. Afterwards, their clients would not notice it.
    """
    for pod in pods:
        with suppress(OSError):
            pod.stop_intercepting()

    await asyncio.sleep(0.05)  # held data passes
    for task in asyncio.all_tasks() - {asyncio.current_task()}:
        task.cancel()

    await asyncio.sleep(0.05)
    for pod in pods:
        pod.network.remove_rules()


async def serve(chain: str) -> None:
    """Answers requests until the input ends or stays silent, and then removes all rules."""
    requests = asyncio.StreamReader(2**26)
    pods = dict[str, Pod]()
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(requests), sys.stdin
    )
    # Each intercepted connection takes two sockets.
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))

    with _STATE.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            while line := (await asyncio.wait_for(requests.readline(), SILENCE)).strip():
                try:
                    answer = await _answer(json.loads(line), pods, chain)
                except iptables.NotInstalled as error:
                    answer = {"error": str(error), "remedy": error.remedy}
                except OSError as error:
                    answer = {"error": str(error)}

                sys.stdout.write(f"= {json.dumps(answer)}\n")
                sys.stdout.flush()
        finally:
            await _stop(list(pods.values()))

        _STATE.write_text("")
        os.write(1, b"= {}\n")


def guard(chain: str) -> None:
    """Waits for SIGTERM or for the death of `serve`, and then removes the rules that are left."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    with _STATE.open("a") as lock:
        while not signal.sigtimedwait([signal.SIGTERM], 0.2):
            # If the file lists pods and its lock is free, `serve` has died without cleaning up.
            with suppress(BlockingIOError):
                if _STATE.read_text():
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break

    for uid in _STATE.read_text().split():
        with suppress(LookupError):
            Network(uid, chain).remove_rules()


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        asyncio.run(serve(sys.argv[2]))
    else:
        guard(sys.argv[2])

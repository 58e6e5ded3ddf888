"""Answers the requests of the run on the standard input, one line of JSON each."""

from __future__ import annotations

import asyncio
import fcntl
import json
import os
import resource
import socket
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

from pytest_k8sha.experiments.calls.agent import iptables
from pytest_k8sha.experiments.calls.agent.network import Network
from pytest_k8sha.experiments.calls.agent.pod import Pod

SILENCE = 30.0


async def _answer(
    request: dict[str, Any], pods: dict[str, Pod], chain: str, state: Path
) -> dict[str, Any]:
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
            with state.open("a") as file:
                file.write(f"{uid}\n")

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


async def serve(chain: str, state: Path) -> None:
    """Answers requests until the input ends or stays silent, and then removes all rules.

    Locks the file ``state``, and lists in it the pods that may have rules.
    """
    requests = asyncio.StreamReader(2**26)
    pods = dict[str, Pod]()
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(requests), sys.stdin
    )
    # Each intercepted connection takes two sockets.
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))

    with state.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            while line := (await asyncio.wait_for(requests.readline(), SILENCE)).strip():
                try:
                    answer = await _answer(json.loads(line), pods, chain, state)
                except iptables.NotInstalled as error:
                    answer = {"error": str(error), "remedy": error.remedy}
                except OSError as error:
                    answer = {"error": str(error)}

                sys.stdout.write(f"= {json.dumps(answer)}\n")
                sys.stdout.flush()
        finally:
            await _stop(list(pods.values()))

        state.write_text("")
        os.write(1, b"= {}\n")

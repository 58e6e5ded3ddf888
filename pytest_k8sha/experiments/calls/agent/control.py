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
from pytest_k8sha.experiments.calls.agent.packet_fault import PacketFault, round_trips
from pytest_k8sha.experiments.calls.agent.pod import Pod

SILENCE = 30.0


class _Agent:
    """The faults on this node. ``state`` lists the pods that may have rules."""

    def __init__(self, chain: str, state: Path) -> None:
        self._chain = chain
        self._state = state
        self._pods: dict[str, Pod] = {}
        self._packet_faults: dict[int, PacketFault] = {}
        """By the inode of the network namespace, which changes when a pod gets a new sandbox."""

    @property
    def interceptors(self) -> list[Pod | PacketFault]:
        return [*self._pods.values(), *self._packet_faults.values()]

    async def answer(self, request: dict[str, Any]) -> dict[str, Any]:
        if "resolve" in request:
            return {"addresses": await _resolve(request["resolve"])}
        if "pods" in request:
            return {"pods": await self._configure_pods(request["pods"])}

        try:
            network = Network(request["uid"], self._chain)
        except LookupError:
            return {"error": f"no process of the pod with the UID {request['uid']} runs"}

        if "measure" in request:
            return {"times": await round_trips(network, **request["measure"])}

        self._note(request["uid"])
        fault = self._packet_faults.setdefault(network.inode, PacketFault(network))
        fault.configure(request["packets"])
        return {}

    async def _configure_pods(self, wanted: dict[str, Any]) -> dict[str, Any]:
        """Configures the proxies of the pods, and returns their reports."""
        reports = {}
        for uid, settings in wanted.items():
            if uid not in self._pods:
                try:
                    self._pods[uid] = Pod(Network(uid, self._chain))
                except LookupError:
                    continue
                self._note(uid)

            await self._pods[uid].configure(settings)
            reports[uid] = self._pods[uid].report()
        return reports

    def _note(self, uid: str) -> None:
        with self._state.open("a") as file:
            file.write(f"{uid}\n")


async def _resolve(host: str) -> list[str]:
    try:
        entries = await asyncio.get_running_loop().getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except socket.gaierror:
        return []
    return sorted({str(address[0]) for *_, address in entries})


async def _stop(pods: list[Pod | PacketFault]) -> None:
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
    agent = _Agent(chain, state)
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(requests), sys.stdin
    )
    # Each intercepted connection takes two sockets.
    _, hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))

    async def next_request() -> bytes:
        # An agent that only measures has nothing to undo when the run is gone.
        timeout = SILENCE if agent.interceptors else None
        return (await asyncio.wait_for(requests.readline(), timeout)).strip()

    with state.open("a") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            while line := await next_request():
                try:
                    answer = await agent.answer(json.loads(line))
                except iptables.NotInstalled as error:
                    answer = {"error": str(error), "remedy": error.remedy}
                except OSError as error:
                    answer = {"error": str(error)}

                sys.stdout.write(f"= {json.dumps(answer)}\n")
                sys.stdout.flush()
        finally:
            await _stop(agent.interceptors)

        state.write_text("")
        os.write(1, b"= {}\n")

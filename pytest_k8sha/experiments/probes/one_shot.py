"""Sends a few requests to several targets concurrently, without a probe process."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Mapping, Sequence
from statistics import median
from typing import Any, NamedTuple

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ConnectionDisabled
from pytest_k8sha.experiments.probes.clients.protocols import Result, failure
from pytest_k8sha.experiments.probes.sample import RequestOutcome
from pytest_k8sha.experiments.probes.sender import client_for

TIMEOUT = 10.0
"""Timeout in seconds for one request: long enough to tell a slow target from an unresponsive one."""


class Reply(NamedTuple):
    """The result of one request, and how many seconds it took."""

    result: Result
    seconds: float


class Replies(list[Reply]):
    """The results of all requests to one target."""

    @property
    def worst(self) -> Result:
        """The first failed result, or else the last result."""
        return next(
            (reply.result for reply in self if reply.result.outcome is not RequestOutcome.OK),
            self[-1].result,
        )

    @property
    def latency(self) -> float:
        """The median latency in seconds."""
        return median(reply.seconds for reply in self)


def ask(
    orders: Sequence[Mapping[str, Any]], *, times: int = 1, timeout: float = TIMEOUT
) -> list[Replies]:
    """Sends ``times`` sequential requests to each target, each on a new connection. Targets run concurrently.

    ``orders`` come from `pytest_k8sha.experiments.probes.target.Target.describe`.
    """

    async def query_target(request: Mapping[str, Any]) -> Replies:
        client = client_for(request)
        replies = Replies()
        for _ in range(times):
            began = clock.now()
            try:
                async with asyncio.timeout(timeout):
                    result = await client.send(secrets.token_hex(6))
            except ConnectionDisabled:
                raise  # it says nothing about the target
            except Exception as error:  # noqa: BLE001 - each client has its own errors; the reply names it
                result = failure(error)
            replies.append(Reply(result, clock.now() - began))
        return replies

    async def query_all() -> list[Replies]:
        return list(await asyncio.gather(*map(query_target, orders)))

    return asyncio.run(query_all())

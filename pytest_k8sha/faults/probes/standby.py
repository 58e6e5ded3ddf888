"""A client that falls back to a standby address when the primary does not respond."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from pytest_k8sha.faults.probes.protocols import Result, Web
from pytest_k8sha.faults.probes.sample import Outcome


class WithStandby:
    """The primary gets half of the timeout. A response with an error status is final, as it is for a browser."""

    def __init__(self, order: Mapping[str, Any]) -> None:
        self._order = order
        self._primary, self._standby = Web(order), Web({**order, **order["standby"]})

    async def ask(self, nonce: str) -> Result:
        with suppress(OSError):  # TimeoutError is one
            async with asyncio.timeout(self._order["timeout"] / 2):
                result = await self._primary.ask(nonce)
            if result.outcome is not Outcome.RESET:
                return replace(result, instance=self._order["cluster"])
        return replace(await self._standby.ask(nonce), instance=self._order["standby"]["cluster"])

"""One edge of the dependency map, and an address that gives none."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

Source = Literal["environment", "arguments", "configmap", "route", "observed"]
Need = Literal["", "required", "optional", "fallback", "blocking"]
"""How a caller depends on a call. It survives the errors of a ``blocking`` call, but not its hang."""

BLOCKING_LABEL = "optional, but blocks when it hangs"
"""The need ``blocking``, as users read it."""


@dataclass(frozen=True, order=True)
class Edge:
    """``caller`` calls ``target``. An object is written as ``Deployment shop/api`` or ``Service shop/db``, and an
    address outside the cluster as its host name or IP address. ``port`` is 0 if it is unknown.

    ``source`` says how the edge is known, and ``detail`` where: the name of a variable, a ConfigMap key or a test, and
    never a value. Only a fault search sets ``need``.
    """

    caller: str
    target: str
    port: int
    source: Source
    detail: str = ""
    need: Need = ""


@dataclass(frozen=True, order=True)
class UnresolvedAddress:
    """``caller`` is configured to call ``host``, which seems to mean a Service of the cluster, and names none.

    ``source`` and ``detail`` are those of an `Edge`. ``is_certain`` is false if the name may resolve in another way,
    or may not be in use.
    """

    caller: str
    host: str
    source: Source
    detail: str
    is_certain: bool
    port: int = 0
    """If the Service exists: the port of the address, which it lacks."""

    @property
    def target(self) -> str:
        """The host, with the port if that is what the Service lacks."""
        return f"{self.host}:{self.port}" if self.port else self.host

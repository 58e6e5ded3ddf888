"""The settings of a member of the example service."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Settings:
    """What one member needs to reach its cluster, the arbiter and its peers.

    ``private`` is the run's folder (0700) for credential files; it is removed with the run, however
    this process exits. ``arbiter`` and ``peers`` are URLs; ``timeout`` applies to this member's
    requests, in seconds.
    """

    member: str
    listen: str
    kubeconfig: str
    context: str
    private: str
    namespace: str
    run: str
    arbiter: str
    peers: dict[str, str]
    token: str
    timeout: float

    @property
    def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {self.token}"}

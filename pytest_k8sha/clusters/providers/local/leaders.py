"""Finds the member that holds a leader election Lease, if the members share one host name.

The identity in such a Lease is ``HOST_UUID``, and no program publishes its UUID. But each scheduler and controller
manager reports in its own metrics whether it is the leader (``tools/leaderelection`` of k8s.io/client-go).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.local.commands import CONTROLLER_MANAGER, SCHEDULER
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.local.layout import Layout

_LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
_REQUEST_TIMEOUT = 5.0
_TIMEOUT = 30.0
"""Seconds for a program that has just started to serve its metrics, and for a replaced leader to step down."""
_INTERVAL = 0.1


class LeaderFinder:
    """Maps the identities of leaders to members. ``running`` returns the members on which a component runs."""

    def __init__(
        self, client: Client, layout: Layout, running: Callable[[str], Iterable[int]]
    ) -> None:
        self._client = client
        self._layout = layout
        self._running = running

        # An identity belongs to one process, so its member never changes.
        self._members: dict[str, int] = {}

    def member_of(self, identity: str) -> int | None:
        """Returns the member whose scheduler or controller manager has this identity.

        Returns None if the identity holds no Lease, or its process is dead or frozen, unless it was found before.
        """
        if identity in self._members:
            return self._members[identity]

        try:
            member = self._find(identity)
        except WaitTimeout:
            return None

        if member is not None:
            self._members[identity] = member
        return member

    def _find(self, identity: str) -> int | None:
        component = self._component_of(identity)
        if component is None:
            return None

        # A leader that was replaced while it hung still reports that it leads, until its renew deadline.
        claimants = eventually(
            lambda: self._claimants(component),
            what=f"at most one {component} reports that it is the leader",
            timeout=_TIMEOUT,
            interval=_INTERVAL,
            accept=lambda members: len(members) <= 1,
        )
        if not claimants:
            return None

        # If the holder is dead or frozen, the only claimant may be such a replaced leader. A renewal rules that out.
        if not self._is_renewed_by(component, identity):
            return None
        return claimants[0]

    def _component_of(self, identity: str) -> str | None:
        """Returns the component whose Lease the identity holds."""
        leases = self._leases()
        for component in (SCHEDULER, CONTROLLER_MANAGER):
            if leases.get(component, {}).get("holderIdentity") == identity:
                return component
        return None

    def _claimants(self, component: str) -> list[int]:
        """Returns the members whose instance reports that it is the leader. Raises `RequestError` if one is silent."""
        claimants = []
        for index in self._running(component):
            member = self._layout.members[index]
            port = member.scheduler if component == SCHEDULER else member.controller_manager

            # The administrator is in system:masters, which the program authorizes without asking an API server.
            instance = self._client.at(f"https://127.0.0.1:{port}")
            metrics = instance.request("GET", "/metrics", timeout=_REQUEST_TIMEOUT)

            if (
                f'leader_election_master_status{{name="{component}"}} 1'
                in str(metrics).splitlines()
            ):
                claimants.append(index)
        return claimants

    def _is_renewed_by(self, component: str, identity: str) -> bool:
        """Waits for the next write to the component's Lease, and returns whether the identity still holds it."""
        before = self._leases().get(component, {})
        if before.get("holderIdentity") != identity:
            return False

        after = eventually(
            lambda: self._leases().get(component, {}),
            what=f"the Lease of {component} is renewed",
            timeout=_TIMEOUT,
            interval=_INTERVAL,
            growth=1.0,
            accept=lambda spec: spec.get("renewTime") != before.get("renewTime"),
        )
        return after.get("holderIdentity") == identity

    def _leases(self) -> dict[str, dict[str, Any]]:
        """Returns the ``spec`` of each Lease in kube-system, by name."""
        leases = eventually(
            lambda: self._client.get(_LEASES), what="the Leases are read", timeout=_TIMEOUT
        )
        return {lease["metadata"]["name"]: lease.get("spec") or {} for lease in leases["items"]}

"""Decides which host gets which rules, and keeps them there while pods are replaced."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.faults.network.filters import Filter, Rules
from pytest_k8sha.experiments.faults.preflight import runs

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Address
    from pytest_k8sha.experiments.faults.network.sides import Host, Sides
    from pytest_k8sha.experiments.faults.spec import Spec

INTERVAL = 0.3
"""Seconds between two looks for new pods."""


def rules_for(sides: Sides, action: str, direction: str) -> dict[Host, Rules]:
    """Returns the rules of each host, such that a packet is delayed or lost only once.

    A pod delays and loses only the packets that it receives. In the sender, TCP would notice that a packet has not
    left, and wait for it or send it again at once. A partition changes only the targets.
    """
    is_between_targets = sides.targets == sides.peers
    has_ingress = direction != "egress" or is_between_targets
    has_egress = direction != "ingress" or is_between_targets
    receivers = [peer for peer in sides.peers if peer.pod and action != "partition"]

    rules = {}
    if has_egress:
        rules = {peer: Rules(_addresses(sides.targets), ()) for peer in receivers}

    for target in sides.targets:
        peers = [peer for peer in sides.peers if peer != target]
        ingress = peers if has_ingress else []
        egress = [peer for peer in peers if peer not in receivers] if has_egress else []
        rules[target] = Rules(_addresses(ingress), _addresses(egress))

    return {host: its for host, its in rules.items() if host.node and (its.ingress or its.egress)}


def _addresses(hosts: Iterable[Host]) -> tuple[Address, ...]:
    return tuple(sorted({address for host in hosts for address in host.addresses}, key=str))


class RuleKeeper:
    """Keeps the rules of one fault on the hosts that ``sides`` returns, from `start` until `stop`."""

    def __init__(self, packet_filter: Filter, sides: Callable[[], Sides], spec: Spec) -> None:
        self._filter = packet_filter
        self._sides = sides
        self._spec = spec
        self._touched: set[Host] = set()
        self._applied: dict[Host, tuple[Rules, list[Address]]] = {}
        """The rules of each host, and its addresses at that time. A new sandbox has other addresses, and no rules."""
        self._complete_at = 0.0
        """When the last update began after which every host had its rules."""
        self.gap = 0.0
        """The most seconds that a change of the pods may have waited for its rules."""
        self._lock = threading.Lock()
        self._stopped = threading.Event()

    def start(self) -> None:
        self.update()
        self._complete_at = clock.now()
        threading.Thread(target=self._follow, name="k8sha-network", daemon=True).start()

    def stop(self) -> None:
        self._stopped.set()
        with self._lock:
            self._filter.remove(self._touched)
            self._touched = set()

    def describe_gap(self) -> str:
        return f"the pods changed, and the fault followed them within {self.gap:.1f} s"

    def update(self) -> None:
        """Sets the rules that are missing or out of date. Raises `K8shaError`."""
        with self._lock:
            if self._stopped.is_set():
                return

            began = clock.now()
            self._filter.keep_alive()
            wanted = rules_for(self._sides(), self._spec.action, self._spec.direction)
            changed = [
                (host, rules)
                for host, rules in wanted.items()
                if self._applied.get(host) != (rules, host.measured)
            ]
            parallel_map(lambda change: self._apply(*change), changed, workers=8)

            if changed and self._complete_at:
                self.gap = max(self.gap, clock.now() - self._complete_at)
            self._complete_at = began

    def _apply(self, host: Host, rules: Rules) -> None:
        self._touched.add(host)
        try:
            self._filter.apply(host, rules)
        except K8shaError:
            # A new pod is tried before it reports an address, so that it has the rules when its containers start.
            is_starting_or_ending = host.pod and not (host.measured and runs(host.pod))
            if not is_starting_or_ending:
                raise
        else:
            self._applied[host] = rules, host.measured

    def _follow(self) -> None:
        while not self._stopped.wait(INTERVAL):
            with suppress(K8shaError):  # a lasting error also fails the last measurement
                self.update()

"""Which addresses a partition of a kind node blocks."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, cast

import pytest

from pytest_k8sha.clusters.providers.base import Address
from pytest_k8sha.clusters.providers.kind.partitions import Partitions

API = Address("172.18.0.2", 6443, only_port=True)


@pytest.mark.parametrize(
    ("pod", "address", "blocks_ipv6"),
    [("", API, True), ("uid", API, False), ("", Address("10.244.1.5", 5432), False)],
)
def test_a_node_loses_the_address_that_its_kubelet_uses(
    pod: str, address: Address, blocks_ipv6: bool
) -> None:
    """In a dual-stack Docker network, the kubelet prefers IPv6, although the cluster has only IPv4 endpoints."""
    applied = []

    def execute(*_: str, stdin: bytes | None, **__: Any) -> Any:
        applied.append((stdin or b"").decode())
        return SimpleNamespace(code=0, stdout="" if stdin else "fc00::2 6443\n172.18.0.2 6443\n")

    Partitions(cast(Any, SimpleNamespace(execute=execute))).partition("worker", pod, [address])
    rules = "".join(text.partition("*mangle")[0] for text in applied)
    assert rules.count(f"-d {address.ip}") == 1
    assert ("-d fc00::2/128 -p tcp --dport 6443 -j DROP" in rules) == blocks_ipv6

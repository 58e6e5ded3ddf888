"""When a check waits for the workloads that it looks at."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.clusters.kube.list_cache import Snapshot
from pytest_k8sha.rules.workloads import inventory


def test_young_workloads_are_waited_for_again_after_a_fault(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Once is enough for checks that only look; an earlier one that took something away has them wait anew."""
    looks: list[str] = []
    for name in ("read", "settled"):
        monkeypatch.setattr(inventory, name, lambda *_, name=name: looks.append(name))
    nobody: Any = None
    cluster: Any = SimpleNamespace(name="east", snapshot=Snapshot(nobody))
    waited: dict[str, int] = {}
    for _ in range(2):
        inventory.current(cluster, [], waited)
    cluster.snapshot.forget()
    for _ in range(2):
        inventory.current(cluster, [], waited)
    assert looks == ["settled", "read", "settled", "read"]

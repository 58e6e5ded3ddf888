"""The decisions of the volume trial that need no cluster."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.availability.stateful.volume_node_loss import (
    can_mount,
    describe_steps,
    lose_node,
)
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.writes.data_loss import volume_store
from pytest_k8sha.experiments.writes.data_loss.writes import Record


def test_a_line_that_a_power_loss_cut_off_is_not_a_record() -> None:
    """It was never acknowledged, so it must not count as altered data."""
    text = '\n1 {"a":1} .\n\n2 {"a\0\0\0\n3 {"a":3} .\n\nx y .\n'
    assert volume_store.parse(text) == [
        Record(1, b'{"a":1}'),
        Record(3, b'{"a":3}'),
        Record(None, b"y"),
    ]


@pytest.mark.parametrize(
    ("key", "value", "mounts"), [("", "", True), ("zone", "a", True), ("host", "lost", False)]
)
def test_the_node_affinity_of_a_volume_limits_its_nodes(
    key: str, value: str, *, mounts: bool
) -> None:
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    spec: dict[str, Any] = (
        {"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}} if key else {}
    )
    assert (
        can_mount(
            {"spec": spec},
            {"metadata": {"name": "other", "labels": {"zone": "a", "host": "other"}}},
        )
        is mounts
    )


@pytest.mark.parametrize(
    ("tainted_after", "is_held", "ending"),
    [
        (None, False, "its deletion is forced"),
        (60.0, False, "its deletion is forced"),
        (None, True, "by default)"),
        (60.0, True, "at the earliest"),
    ],
)
def test_the_result_says_how_the_volume_was_released(
    tainted_after: float | None, ending: str, *, is_held: bool
) -> None:
    """A taint for another class is not attributed to a volume that was already free."""
    assert describe_steps("worker", 50.0, tainted_after, is_held=is_held).endswith(ending)


def test_a_class_that_is_only_a_name_is_skipped(tmp_path: Path) -> None:
    """Static volumes often have ``storageClassName: manual`` without a StorageClass."""
    status = {"conditions": [{"type": "Ready", "status": "True"}]}
    objects = {
        "Node": [{"metadata": {"name": name}, "spec": {}, "status": status} for name in "ab"],
        "Pod": [],
    }
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda: objects[kind], find={}.get)
    )
    judge = Judge()
    lose_node(cluster, judge, "run", ["manual"], 180, tmp_path)
    assert [(finding.verdict, finding.subject) for finding in judge.findings] == [
        (Verdict.NOT_EVALUATED, "StorageClass manual")
    ]


@pytest.mark.parametrize(("zone", "mounts"), [("a", True), ("b", False)])
def test_the_zone_label_of_a_volume_limits_its_nodes(zone: str, *, mounts: bool) -> None:
    volume = {"metadata": {"labels": {"topology.kubernetes.io/zone": "a"}}, "spec": {}}
    node = {"metadata": {"name": "other", "labels": {"topology.kubernetes.io/zone": zone}}}

    assert can_mount(volume, node) is mounts

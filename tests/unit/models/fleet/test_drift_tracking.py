"""The labels and annotations by which Argo CD and Flux track an object are not drift."""

from __future__ import annotations

from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.models.fleet import drift

GITOPS = systems.load("gitops")


def deployment(
    key: str, value: str, template_labels: dict[str, str] | None = None
) -> dict[str, Any]:
    part = "annotations" if key.endswith("-id") else "labels"
    meta = {"name": "web", "namespace": "shop", **({part: {key: value}} if value else {})}
    spec = {"template": {"metadata": {"labels": template_labels or {}}}}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": meta, "spec": spec}


@pytest.mark.parametrize("key", [*GITOPS.each("argo_cd"), *GITOPS.each("flux")])
def test_tracking_is_not_drift(key: str) -> None:
    """Whether the other cluster has another value or none. In a pod template the same key counts."""
    sets = {
        "east": [deployment(key, "east")],
        "west": [deployment(key, "west")],
        "north": [deployment(key, "")],
    }
    assert drift.compare(sets) == []
    assert (
        len(drift.compare({name: [deployment(key, "", {key: name})] for name in ("east", "west")}))
        == 1
    )


def test_a_declared_value_is_still_checked() -> None:
    """An override with values for a tracking label keeps working."""
    key = "app.kubernetes.io/instance"
    override = drift.Override.parse(
        f"Deployment.apps:metadata.labels.{key}", {"east": "east", "west": "west"}
    )
    found = drift.compare(
        {"east": [deployment(key, "east")], "west": [deployment(key, "east")]}, [override]
    )
    assert [(difference.cluster, difference.how) for difference in found] == [
        ("west", "undeclared")
    ]

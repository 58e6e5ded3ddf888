"""Every automatic fix of `k8sha lint` is applied on a real control plane, and a rollout completes afterwards."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.errors import ApiError, WaitTimeout
from pytest_k8sha.lint import fixes
from pytest_k8sha.lint.engine import fixer
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.integration.setups.helpers.lab import Lab
from tests.unit.lint.fix_manifests import LABELS, QUOTA, as_yaml, budget, deployment, obj

ZONE = "topology.kubernetes.io/zone"
SPREAD = {
    "labelSelector": LABELS,
    "topologyKey": ZONE,
    "maxSkew": 1,
    "whenUnsatisfiable": "DoNotSchedule",
}
ONE_PER_ZONE = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"topologyKey": ZONE, "labelSelector": LABELS}
        ]
    }
}
SPREAD_POD = {"topologySpreadConstraints": [SPREAD]}


def container(**fields: Any) -> dict[str, Any]:
    return {
        "containers": [
            {"name": "web", "image": "web:1", "ports": [{"containerPort": 80}], **fields}
        ]
    }


def stateful_set() -> dict[str, Any]:
    spec = {
        name: value for name, value in deployment(SPREAD_POD)["spec"].items() if name != "strategy"
    }
    return obj("apps/v1", "StatefulSet", spec={**spec, "serviceName": "web"})


CASES: dict[str, tuple[str, list[dict[str, Any]]]] = {
    "number-in-env": (
        "string-expected",
        [deployment(container(env=[{"name": "PORT", "value": 80}]))],
    ),
    "quoted-replicas": ("quoted-value", [deployment({}, "3")]),
    "single-word": ("wrong-type", [deployment(container(command="serve"))]),
    "taints": ("AVL-SPR-002", [deployment(SPREAD_POD)]),
    "taints-stateful": ("AVL-SPR-002", [stateful_set()]),
    "taints-anti-affinity": (
        "AVL-SPR-002",
        [deployment({**SPREAD_POD, "affinity": ONE_PER_ZONE}, maxUnavailable=1)],
    ),
    "unavailable": ("AVL-WRK-006", [deployment(SPREAD_POD, maxUnavailable=2), budget()]),
    "unavailable-no-surge": (
        "AVL-WRK-006",
        [deployment({}, maxUnavailable=2, maxSurge=0), budget()],
    ),
    "unavailable-full-quota": ("AVL-WRK-006", [QUOTA, deployment({}, maxUnavailable=2), budget()]),
    "no-fix-anti-affinity": (
        "",
        [deployment({"affinity": ONE_PER_ZONE}, maxUnavailable=2, maxSurge=1), budget()],
    ),
    "no-fix-host-port": (
        "",
        [
            deployment(
                container(ports=[{"containerPort": 80, "hostPort": 80}]), 6, maxUnavailable=2
            ),
            budget(),
        ],
    ),
}
"""By namespace: the fix that must be applied, or none, and the objects. The cluster has six nodes in three zones."""


def test_every_fix_has_a_case() -> None:
    """The linter applies no other fixes than these."""
    assert {fix for fix, _ in CASES.values()} - {""} == {
        *fixes.FIELD_FIXES,
        *prefixes_of(*fixes.CHECK_FIXES),
    }


def test_a_rollout_without_room_for_a_surge_pod_does_not_complete(lab: Lab) -> None:
    """The positive control: on this cluster, a harmful fix would fail the other tests."""
    namespace = lab.cluster.create_namespace("stuck")
    lab.cluster.apply(
        [deployment({"affinity": ONE_PER_ZONE}, maxUnavailable=0, maxSurge=1)], namespace
    )
    lab.cluster.wait("deployment/web", namespace=namespace, timeout=60)
    with pytest.raises(WaitTimeout, match="anti-affinity"):
        lab.cluster.restart("deployment/web", namespace, timeout=5)


def _apply(lab: Lab, path: Path, namespace: str) -> None:
    lab.cluster.apply(list(yaml.safe_load_all(path.read_text())), namespace)


@pytest.mark.parametrize("case", CASES)
def test_a_rollout_completes_after_the_fix(lab: Lab, tmp_path: Path, case: str) -> None:
    """The original manifest runs first, unless the API server rejects it, so the fix must be a valid update too."""
    fix, objects = CASES[case]
    path = tmp_path / "app.yaml"
    path.write_text(as_yaml(*objects))
    workload = next(
        f"{item['kind'].lower()}/web" for item in objects if item["apiVersion"] == "apps/v1"
    )
    namespace = lab.cluster.create_namespace(case)
    if fix in fixes.FIELD_FIXES:
        with pytest.raises(ApiError):
            _apply(lab, path, namespace)
    else:
        _apply(lab, path, namespace)
        lab.cluster.wait(workload, namespace=namespace, timeout=60)

    applied = set()
    while written := fixer.write(lint(files.read([path])).findings, fixes.is_safe):
        applied |= {
            finding.code if finding.rule.id == "LNT-002" else finding.rule.id for finding in written
        }
    assert fix in applied if fix else not applied

    _apply(lab, path, namespace)
    lab.cluster.wait(workload, namespace=namespace, timeout=60)
    lab.cluster.restart(workload, namespace, timeout=180)
    status = lab.cluster.get(workload, namespace)["status"]
    assert status["updatedReplicas"] == status["readyReplicas"] == status["replicas"]

"""The image and the objects of Cilium."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.runtime import processes
from tests.kind.kind_clusters import ROOT

MANIFESTS = Path(__file__).parents[1] / "data" / "cilium.yaml"
SELECTORS = ("k8s-app=cilium", "io.cilium/app=operator", "k8s-app=hubble-relay")


def image() -> str:
    """Returns the image of ci/install/cilium. Skips the test if this machine cannot build it."""
    completed = processes.run([str(ROOT / "ci" / "install" / "cilium")], timeout=900, check=False)
    if completed.code == 75:
        pytest.skip(f"not run: {completed.stderr.strip()}")
    assert completed.code == 0, completed.stderr
    return completed.stdout.strip()


def objects() -> list[dict[str, Any]]:
    return manifests.load([MANIFESTS], {"image": image()})

"""What the scenarios of all suites share."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from pytest_k8sha import Cluster


@pytest.fixture
def agnhost() -> Callable[[Cluster], str]:
    """Returns the name of a cluster's probe image, the test server of Kubernetes, once its nodes have the image."""
    from pytest_k8sha.experiments.connections.probing.probe_pods import ensure_image

    return ensure_image


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Runs the scenarios last. A check would otherwise find their workloads while these are being deleted."""
    items.sort(key=lambda item: item.path.match("suites/*/test_scenarios.py"))

"""The hooks through which the bundled tools take part in a run. Unlike those of `hookspecs`, they are not public."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.item_state import Case
    from pytest_k8sha.plugin.readiness import Readiness
    from pytest_k8sha.plugin.session import Session


@pytest.hookspec(firstresult=True)
def pytest_k8sha_whatif(config: pytest.Config) -> Any:
    """Return the value of `Options.whatif`. Raise `K8shaError` for an invalid option."""


@pytest.hookspec
def pytest_k8sha_activate(session: Session) -> None:
    """The plugin is in use, and the options are valid. Register the hooks that the run needs. Called once in each
    process."""


@pytest.hookspec
def pytest_k8sha_cluster_ready(cluster: Cluster, ready: Readiness) -> None:
    """A cluster is set up. What is added to ``ready`` reaches every process of the run."""


@pytest.hookspec(firstresult=True)
def pytest_k8sha_uses_copy(case: Case) -> bool | None:
    """Return whether a test runs on a copy, and so only reads its cluster. Raise `NotEvaluated` to skip it."""

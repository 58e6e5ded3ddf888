"""Each module gets its own local cluster, because CRDs, webhooks and ClusterRoleBindings affect all namespaces."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pytest_k8sha.clusters.cluster import Cluster
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.model import Run
from tests.conftest import kept
from tests.integration.helpers.commands import Home
from tests.integration.setups.helpers.lab import Lab


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """Six simulated nodes in three zones."""
    base = tmp_path_factory.mktemp("lab")
    with kept(base / "kept", "lab=local,nodes=6") as local:
        run = Run("r-lab", "test", 2**31)
        cluster = Cluster(
            local.state, LocalProvider(), run=run, private=tmp_path_factory.mktemp("private")
        )
        yield Lab(cluster, local.kubeconfig, Home(base / "user"))

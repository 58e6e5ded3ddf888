"""One control plane for all comparisons. ``K8SHA_TEST_KUBERNETES`` names its version, ``K8SHA_TEST_SEED`` other cases.

It has no nodes and no ReplicaSet controller: the tests write the status of pods, nodes and ReplicaSets themselves, so
that hundreds of workloads need few pods. Whatever decides is real: admission, the scheduler, the other controllers.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from random import Random

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local.commands import PROGRAMS
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.clock import epoch
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import Settings
from tests.integration.helpers.local_clusters import make, provider_in
from tests.integration.rules.helpers.control_plane import ControlPlane

COMPARED = pytest.StashKey[tuple[str, dict[str, int]]]()
CONTROLLERS = (
    "deployment,statefulset,disruption,resourcequota,horizontalpodautoscaling,"
    "endpointslice,serviceaccount,root-ca-cert-publisher,clusterrole-aggregation"
)


@pytest.fixture(scope="session")
def plane(
    tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config
) -> Iterator[ControlPlane]:
    version = os.environ.get("K8SHA_TEST_KUBERNETES", "")
    if version and not all(
        map(Finder(Settings.from_environment(), version, exact=True).look, PROGRAMS)
    ):
        pytest.skip(
            f"not run: Kubernetes {version} is not on this machine; a cluster with kubernetes={version} gets it"
        )
    base = tmp_path_factory.mktemp("rules")
    local = make(
        provider_in(base),
        base,
        "rules",
        ProcessId.own(),
        kubernetes=version,
        nodes=0,
        audit="none",
        leader_elect=False,
        admission_off=["ServiceAccount", "TaintNodesByCondition"],
        feature_gates=["MaxUnavailableStatefulSet=true"],
        apiserver_args=["watch-cache-sizes=podtemplates#0"],
        controller_manager_args=[f"controllers={CONTROLLERS}"],
    )
    try:
        run = Run(id="run-rules", owner="tests", expires=int(epoch()) + 3600)
        control_plane = ControlPlane(Cluster(local.state, local.provider, run=run, private=base))
        pytestconfig.stash[COMPARED] = (
            control_plane.cluster.capabilities.version,
            control_plane.compared,
        )
        yield control_plane
    finally:
        local.provider.delete(local.state)


@pytest.fixture
def random() -> Random:
    return Random(os.environ.get("K8SHA_TEST_SEED", "0"))  # noqa: S311


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    if COMPARED in config.stash:
        version, compared = config.stash[COMPARED]
        terminalreporter.section(f"cases in which Kubernetes {version} agrees")
        for rule, count in compared.items():
            terminalreporter.write_line(f"{count:5} {rule}")

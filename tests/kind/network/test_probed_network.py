"""TEN-NET-016 on tenants of another run, with the ceiling *exercise*: real connections to their own pods."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.tenancy.network_isolation.probed_connections import judge_probed
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.clock import epoch
from pytest_k8sha.core.errors import ImpactRefused, NotEvaluated
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.models.tenants.tenancy_models.existing import ExistingModel
from pytest_k8sha.models.tenants.tenant import Tenant
from tests import detection
from tests.matrix import Matrix

((NAME, MUTANT),) = mutants.load([bundled("fixtures", "mutants", "probed-network")]).items()


@pytest.fixture
def namespaces(kind_cluster: Cluster) -> Iterator[list[str]]:
    """Two with a database that their own pods alone may reach; it declares a second port, at which nothing listens."""
    names = [
        kind_cluster.create_namespace(team, {"pod-security.kubernetes.io/enforce": "restricted"})
        for team in "ab"
    ]
    node, image = probe_pods.usable_nodes(kind_cluster)[-1].node, probe_pods.image_of(kind_cluster)
    pod = {"apiVersion": "v1", "kind": "Pod"} | probe_pods.pod_of(
        "database", {"app": "database"}, node, image, [5432]
    )
    pod["spec"]["containers"][0] |= {
        "ports": [{"containerPort": 5432}, {"containerPort": 5433}],
        "readinessProbe": {"tcpSocket": {"port": 5432}, "periodSeconds": 1, "failureThreshold": 60},
    }
    spec: dict[str, Any] = {"podSelector": {}, "ingress": [{"from": [{"podSelector": {}}]}]}
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "own"},
        "spec": spec,
    }
    for name in names:
        kind_cluster.apply([policy, pod], name)
    pods = kind_cluster.resource("v1", "Pod")
    eventually(
        lambda: all(probe_pods.is_ready(pods.get("database", name)) for name in names), timeout=240
    )
    yield names
    for name in names:
        kind_cluster.delete_namespace(name, wait=False)


def mapped(cluster: Cluster, folder: Path, namespaces: list[str], **keys: Any) -> list[Tenant]:
    entries = [
        {"name": name, "namespaces": [name], "personas": {"admin": {"user": name}}, **keys}
        for name in namespaces
    ]
    (folder / "tenants.yaml").write_text(yaml.safe_dump({"tenants": entries}))
    model = ExistingModel()
    orders = model.prepare(
        TenantSpec.model_validate({"model": "existing", "mapping": folder / "tenants.yaml"})
    )
    return [model.describe(cluster, order) for order in orders]


def test_probes_in_existing_tenants(
    kind_cluster: Cluster, namespaces: list[str], tmp_path: Path, matrix: Matrix
) -> None:
    """Nothing is dialled without consent. Isolated tenants pass, a dead port proves nothing, and the mutant fails in
    its direction alone. No probe remains, and the tenants' own pods stay out of the run's reach."""
    run = Run(id="run-probes", owner="tests", expires=int(epoch()) + 3600)
    cluster = Cluster(kind_cluster.state, kind_cluster.provider, run=run, private=tmp_path)
    cluster.guard.ceiling = Impact.EXERCISE
    with pytest.raises(NotEvaluated, match="fewer than two tenants allow probes"):
        judge_probed(Judge(), cluster, mapped(cluster, tmp_path, namespaces))
    tenants = mapped(cluster, tmp_path, namespaces, allowProbes=True, expects={"startDelay": 10})

    good, broken = Judge(), Judge()
    judge_probed(good, cluster, tenants)
    matrix.put("TEN-NET-016", "probed-network/good", str(good.conclude()[0]))
    assert [finding.verdict for finding in good.findings] == [
        Verdict.PASSED,
        Verdict.NOT_EVALUATED,
    ] * 2, good.findings

    kind_cluster.apply(MUTANT.overlay, namespaces[1])
    judge_probed(broken, cluster, tenants)
    matrix.put("TEN-NET-016", NAME, str(broken.conclude()[0]))
    (failure,) = (finding for finding in broken.findings if finding.verdict is Verdict.FAILED)
    assert failure.subject.startswith(f"{namespaces[0]} → {namespaces[1]}")
    detection.assert_detected(MUTANT, {"TEN-NET-016": broken})

    pods = cluster.resource("v1", "Pod")
    assert [pod["metadata"]["name"] for name in namespaces for pod in pods.list(name)] == [
        "database"
    ] * 2
    with pytest.raises(ImpactRefused):
        pods.delete("database", namespaces[0])
    with pytest.raises(ImpactRefused):
        pods.create({"metadata": {"name": "another"}}, namespaces[0])

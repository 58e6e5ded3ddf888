"""What the tests of real service meshes share: an image of their programs, the trials, and the evaluator's answers."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.availability.networking import mesh_traffic
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.tenancy.network_isolation import mesh_access
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, name_of
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.faults.stopped_containers import SUFFIX
from pytest_k8sha.experiments.meshes.testbed import Testbed, run_trial
from pytest_k8sha.models.network import tenant_connections
from pytest_k8sha.models.network.tenant_connections import TenantConnections
from tests import detection
from tests.integration.helpers.commands import Home
from tests.kind import program_images

Trial = Callable[[Testbed, Judge], None]
Comparison = tuple[str, bool | None, bool]
"""A case, the evaluator's answer, and whether a request was served."""

TRIALS: dict[str, Trial] = {
    "TEN-MSH-001": mesh_access.mtls_trial,
    "TEN-MSH-002": mesh_access.authorization_trial,
    "TEN-MSH-003": mesh_access.token_trial,
    "AVL-MSH-001": mesh_traffic.weights_trial,
    "AVL-MSH-002": mesh_traffic.control_plane_trial,
}
DOCKERFILE = """
FROM {base}
RUN apt-get update -q && apt-get install -qy --no-install-recommends curl iptables && \
update-alternatives --set iptables /usr/sbin/iptables-legacy && \
update-alternatives --set ip6tables /usr/sbin/ip6tables-legacy && rm -rf /var/lib/apt/lists
COPY root/ /
ENTRYPOINT {entrypoint}
"""


def image(
    engine: Engine,
    folder: Path,
    mesh: str,
    files: Mapping[str, Path | str],
    entrypoint: Sequence[str],
) -> str:
    """Returns the name of one image for a control plane, its proxies and the probes. ``files`` are programs or texts,
    by their path in the image. Builds it if they have changed."""
    dockerfile = DOCKERFILE.format(
        base=program_images.debian(engine), entrypoint=json.dumps(entrypoint)
    )
    context = {f"root/{path}": file for path, file in files.items()}
    return program_images.build(engine, folder, mesh, dockerfile, context)


def run(
    folder: Path, check: str, orders: Mapping[Cluster, str], *options: str
) -> list[dict[str, Any]]:
    """Runs a check as a user does, and returns its results. It must leave no namespace and no stopped container."""
    home = Home(folder)
    for cluster in orders:
        home.reuse(cluster)
    clusters = [f"--cluster={order}" for order in orders.values()]
    completed = home.run(
        "run", check, *clusters, *options, "--impact=disrupt", "--out=out", timeout=900
    )
    (record,) = (home.work / "out").rglob("record.jsonl")
    results = [
        line["data"]
        for line in map(json.loads, record.read_text().splitlines())
        if line["kind"] == "result"
    ]
    assert len(results) == len(orders), completed.stdout + completed.stderr
    for finding in (finding for result in results for finding in result["findings"]):
        print(check, finding["verdict"], finding["subject"], finding.get("seen"), sep=": ")  # noqa: T201 - the figures
    for cluster in orders:
        namespaces = [
            name_of(n)
            for n in cluster.resource("v1", "Namespace").list()
            if not is_being_deleted(n)
        ]
        assert [name for name in namespaces if name.startswith("k8sha-mesh")] == []
        assert SUFFIX not in str(cluster.resource("v1", "Pod").list())
    return results


def assert_detected(
    cluster: Cluster, mutant: Mutant, check: str, trial: Trial, limit: float
) -> None:
    judge = Judge()
    run_trial(cluster, judge, limit, trial)
    for finding in judge.findings:
        print(mutant.name, finding.verdict, finding.subject, finding.seen, sep=": ")  # noqa: T201 - the figures
    detection.assert_detected(detection.only(mutant, check), {check: judge})


def evaluated(cluster: Cluster, namespaces: Iterable[str]) -> TenantConnections:
    """Evaluates the cluster's current policies, with each namespace as a tenant."""
    expects = SimpleNamespace(labels={}, visitors=[])
    tenants: Any = [
        SimpleNamespace(name=n, namespaces=[n], expects=expects, people=list) for n in namespaces
    ]
    cluster.snapshot.forget()
    return tenant_connections.read(cluster, tenants)


def assert_agreement(comparisons: Iterable[Comparison]) -> None:
    """Both answers must be frequent, so that no constant answer agrees."""
    cases = list(comparisons)
    differences = [
        f"{case} evaluated {answer}, served {served}"
        for case, answer, served in cases
        if answer != served
    ]
    served = sum(served for *_, served in cases)
    print(f"agreement: {len(cases) - len(differences)} of {len(cases)} pairs; {served} were served")  # noqa: T201 - the figures
    assert not differences, "\n".join(differences)
    assert len(cases) / 5 < served < len(cases) * 4 / 5

"""The fixes of the read-only availability checks work when their printed commands are run on a real control plane.

All mutants share one cluster, each in its own namespace. Those that break the control plane itself have no fix, which
test_matrix.py verifies on their own clusters. test_system_contract.py proves those of storage and databases.
"""

from __future__ import annotations

import json
import re
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.availability.networking import cluster_dns
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.changes import create
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.errors import WaitTimeout
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from tests.mutants import fix_proof, setups
from tests.mutants.fix_proof import Json
from tests.mutants.rig import PATIENT, SUITES, Rig

CHECKS = Catalogue.of([SUITES]).checks
READ_ONLY = {
    check
    for check, spec in CHECKS.items()
    if spec.suite == "availability" and spec.impact is Impact.OBSERVE
}
WITHOUT_FIXES = ("AVL-STA-", "AVL-WIF-", "AVL-CHG-", "AVL-UPG-")
"""The mutants of these checks run in tests/integration/whatif."""
OWN_SET_UPS = {"health", "references", "usage"}
"""The mutants of these folders have no fixes, and run in tests/integration/state."""
BUNDLED = {
    mutant.name: mutant.model_copy(update={"checks": sorted(READ_ONLY & {*mutant.checks})})
    # Those of systems have their own set-ups.
    for mutant in mutants.load([setups.FIXTURES / "mutants"]).values()
    if READ_ONLY & {*mutant.checks} and not mutant.checks[0].startswith(WITHOUT_FIXES)
}
DNS = {name: mutant for name, mutant in BUNDLED.items() if mutant.checks == ["AVL-DNS-001"]}
PROVED_ELSEWHERE = ("AVL-API-", "AVL-ETC-", "AVL-LDR-", "AVL-CRT-001", "AVL-STO-", "AVL-DBS-")
CONTAINER = "/spec/template/spec/containers/0"


def _case(name: str, check: str, *patch: Json) -> Mutant:
    return Mutant.model_validate(
        {"title": name, "name": name, "checks": [check], "patch": patch, "fix": True}
    )


CASES = [
    _case(
        "no-time-to-start",
        "AVL-PRB-001",
        {
            "kind": "Deployment",
            "name": "web",
            "steps": [
                {"op": "remove", "path": f"{CONTAINER}/startupProbe"},
                {"op": "replace", "path": f"{CONTAINER}/livenessProbe/periodSeconds", "value": 2},
            ],
        },
    ),
    _case(
        "no-surge-room",
        "AVL-WRK-006",
        {
            "kind": "Deployment",
            "name": "web",
            "steps": [{"op": "add", "path": f"{CONTAINER}/ports/0/hostPort", "value": 18080}],
        },
    ),
]
"""Fixes that no bundled mutant has."""
MUTANTS = {
    mutant.name: mutant
    for mutant in (*BUNDLED.values(), *CASES)
    if mutant.name not in DNS and not mutant.checks[0].startswith(PROVED_ELSEWHERE)
    if mutant.suite not in OWN_SET_UPS
}
TEAMS = Path(__file__).with_name("three_teams.yaml")
TEAM_NAMESPACES = ["payments", "shop", "analytics"]
NEVER_READY = re.compile(r'k8sha\.dev/(pull|ready)|"storageClassName"|"paused"')
"""Marks the workloads that a mutant keeps from becoming ready."""


def _objects(mutant: Mutant) -> list[Json]:
    """The set-up of a mutant, in a namespace of its own."""
    if mutant.base == "none":
        return mutant.overlay
    objects = [
        setups.moved(obj, f"shop-{mutant.name}")
        for obj in setups.touched(mutant, setups.mutated(mutant))
    ]
    # The restricted Pod Security level would reject a host port.
    objects[0]["metadata"].pop("labels", None)
    return objects


def _unfinished(cluster: Cluster) -> list[str]:
    """The workloads whose rollout is not complete, as ``namespace/name``."""
    names = []
    for obj in (
        obj
        for kind in ("Deployment", "StatefulSet")
        for obj in cluster.resource("apps/v1", kind).list()
    ):
        status, meta = obj["status"], obj["metadata"]
        counts = {status.get(key, 0) for key in ("replicas", "updatedReplicas", "readyReplicas")}
        complete = (
            counts == {obj["spec"]["replicas"]}
            and status.get("observedGeneration") == meta["generation"]
        )
        if not (complete or NEVER_READY.search(json.dumps(obj["spec"]))):
            names.append(f"{meta['namespace']}/{meta['name']}")
    return names


def _await_rollouts(cluster: Cluster) -> None:
    eventually(
        lambda: _unfinished(cluster),
        what="all rollouts end",
        timeout=150,
        interval=1,
        accept=lambda n: not n,
    )


def _run(cluster: Cluster, out: Path, *arguments: str) -> list[Json]:
    """The failed findings in the record of a read-only `k8sha run`."""
    target = f"--cluster=proof=context,kubeconfig={cluster.state.kubeconfig}"
    argv = [
        sys.executable,
        "-m",
        "pytest_k8sha.cli",
        "run",
        target,
        "--impact=observe",
        # They have no fixes, and a symptom can reach the end of its grace period between two runs.
        "--skip=AVL-RUN-002,AVL-RUN-003",
        f"--out={out}",
        *arguments,
    ]
    done = processes.run(argv, cwd=out.parent, timeout=300, check=False)
    assert done.code in {0, 1}, done.stdout + done.stderr
    results = [
        line["data"]
        for line in hash_chain.read(out / "record.jsonl").lines
        if line["kind"] == "result"
    ]
    assert not [result["reason"] for result in results if re.match(r"\w+Error: ", result["reason"])]
    return fix_proof.failed(results)


def _within(findings: list[Json], namespaces: list[str]) -> list[Json]:
    return [
        f for f in findings if any(f" {namespace}/" in f["subject"] for namespace in namespaces)
    ]


def _namespaces(mutant: Mutant) -> list[str]:
    return [obj["metadata"]["name"] for obj in _objects(mutant) if obj["kind"] == "Namespace"]


@dataclass
class Proof:
    """The failed findings before and after all fixes were applied, and the rollouts that did not end."""

    cluster: Cluster
    before: list[Json]
    after: list[Json]
    unfinished: list[str]

    def resolved(self, namespaces: list[str]) -> tuple[list[Json], list[Json]]:
        before, after = _within(self.before, namespaces), _within(self.after, namespaces)
        assert [name for name in self.unfinished if name.partition("/")[0] in namespaces] == []
        fix_proof.assert_resolved(before, after)
        return before, after


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    with closing(Rig(tmp_path_factory.mktemp("fixes"))) as rig:
        yield rig


def _start(rig: Rig, name: str, nodes: int) -> Cluster:
    return rig._cluster(
        rig._keep(name, {**PATIENT, "nodes": nodes, "cpu": "64", "pods": 400, "audit": "none"})
    )


def _lone_webhook() -> list[Json]:
    """A webhook that must admit its own pod."""
    objects = json.loads(json.dumps(BUNDLED["webhook-one-replica"].overlay).replace("solo", "lone"))
    webhook = objects[-1]["webhooks"][0]
    webhook["rules"] = [
        {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    ]
    webhook["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": "lone"}}
    return objects


@pytest.fixture(scope="module")
def proof(clusters: Rig) -> Proof:
    cluster = _start(clusters, "mutants", nodes=3)
    for mutant in MUTANTS.values():
        cluster.apply(_objects(mutant))
    *server, configuration = _lone_webhook()
    cluster.apply([*server, *manifests.load([TEAMS])])
    _await_rollouts(cluster)
    cluster.apply([configuration])
    before = _run(cluster, clusters.folder / "before", "availability")
    # The webhook admits no new pod of its own until its first fix is applied, which is the finding.
    webhook = [
        finding for finding in _within(before, ["lone"]) if finding["check"] == "AVL-WBH-001"
    ]
    fix_proof.apply(fix_proof.changes(webhook), cluster.state.kubeconfig)
    by_namespace: dict[str, list[Json]] = {}
    # The test of the three teams applies them in the order of the record.
    for finding in reversed(before):
        if finding.get("fix") and finding not in webhook:
            by_namespace.setdefault(finding["fix"]["changes"][0]["namespace"], []).append(finding)
    with ThreadPoolExecutor(2) as pool:
        groups = map(fix_proof.changes, by_namespace.values())
        list(pool.map(lambda changes: fix_proof.apply(changes, cluster.state.kubeconfig), groups))
    with suppress(WaitTimeout):  # the test of each mutant names its own
        _await_rollouts(cluster)
    after = _run(cluster, clusters.folder / "after", "availability")
    # These pods never start. AVL-RUN-001 reports them once they are two minutes old, which can be between the runs.
    pending = _within(after, _namespaces(MUTANTS["stateful-set-claim-pending"]))
    after = [
        finding for finding in after if finding["check"] != "AVL-RUN-001" or finding not in pending
    ]
    return Proof(cluster, before, after, _unfinished(cluster))


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=MUTANTS.keys())
def test_the_fixes_of_a_mutant(proof: Proof, mutant: Mutant) -> None:
    """Each finding with a fix is gone, all rollouts end, nothing new fails, and the mutant's declaration is true."""
    fix_proof.assert_declared(mutant, *proof.resolved(_namespaces(mutant)))


@pytest.mark.usefixtures("proof")
def test_the_fixes_of_all_mutants_create_no_new_problem(clusters: Rig) -> None:
    before = fix_proof.problems_in(clusters.folder / "before")
    after = fix_proof.problems_in(clusters.folder / "after")

    # These pods never start, which is reported once they are two minutes old.
    pending = _namespaces(MUTANTS["stateful-set-claim-pending"])
    after = [problem for problem in after if problem.namespace not in pending]

    fix_proof.assert_no_new_problem(before, after)


def test_a_webhook_stops_blocking_its_own_pods(proof: Proof) -> None:
    before, _ = proof.resolved(["lone"])
    assert [
        finding["code"]
        for finding in before
        if finding["check"] == "AVL-WBH-001" and finding.get("fix")
    ] == ["blocks-own-pods"]


def test_the_fixes_of_three_teams_in_reverse_order(proof: Proof) -> None:
    before, after = proof.resolved(TEAM_NAMESPACES)
    assert len(after) < len(before)


def _dns_findings(cluster: Cluster) -> list[Json]:
    judge = Judge()
    cluster.snapshot.forget()
    cluster_dns.judge_places(cluster, judge)
    return fix_proof.failed(
        [{"check": "AVL-DNS-001", "findings": [finding.as_dict() for finding in judge.findings]}]
    )


@pytest.mark.parametrize("mutant", DNS.values(), ids=DNS.keys())
def test_the_fixes_of_the_cluster_dns(proof: Proof, mutant: Mutant) -> None:
    """The Deployment has the replicas and the strategy that kubeadm gives it."""
    cluster, labels = proof.cluster, {"k8s-app": "kube-dns"}
    metadata = {"name": "coredns", "namespace": "kube-system", "labels": labels}
    pod = {"containers": [{"name": "coredns", "image": "registry.k8s.io/coredns/coredns:v1.12.1"}]}
    spec: dict[str, Any] = {"replicas": 2, "selector": {"matchLabels": labels}}
    spec |= {
        "strategy": {"rollingUpdate": {"maxUnavailable": 1}},
        "template": {"metadata": {"labels": labels}, "spec": pod},
    }
    good = [
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec},
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata,
            "spec": {"selector": labels, "ports": [{"port": 53}]},
        },
    ]
    cluster.apply([manifests.fill(obj, {"node": "node-1"}) for obj in mutant.changed(good)])
    try:
        _await_rollouts(cluster)
        before = _dns_findings(cluster)
        fix_proof.apply(fix_proof.changes(before), cluster.state.kubeconfig)
        _await_rollouts(cluster)
        after = _dns_findings(cluster)
    finally:
        cluster.resource("apps/v1", "Deployment").delete("coredns", "kube-system")
        pods = cluster.resource("v1", "Pod")
        eventually(
            lambda: not pods.list("kube-system", labels=cluster_dns.LABEL),
            what="its pods are gone",
            timeout=90,
        )
    fix_proof.assert_resolved(before, after)
    fix_proof.assert_declared(mutant, before, after)


def test_all_fixes_of_three_teams_together(clusters: Rig) -> None:
    """The fixes of all suites, applied to one cluster in the order of the record, and checked by all suites."""
    cluster = _start(clusters, "teams", nodes=6)
    # `Cluster.apply` would label the namespaces as those of a run, which are not tenants.
    fix_proof.apply(map(create, manifests.load([TEAMS])), cluster.state.kubeconfig)
    _await_rollouts(cluster)
    before = _run(cluster, clusters.folder / "teams-before")
    assert {finding["check"][:3] for finding in before} >= {"AVL", "TEN"}
    changes = fix_proof.changes(before)
    fix_proof.apply(changes, cluster.state.kubeconfig)
    _await_rollouts(cluster)
    fix_proof.assert_resolved(before, _run(cluster, clusters.folder / "teams-after"))
    fix_proof.assert_no_new_problem(
        fix_proof.problems_in(clusters.folder / "teams-before"),
        fix_proof.problems_in(clusters.folder / "teams-after"),
    )
    managers = {change.name: change.managed_by for change in changes if change.kind == "Deployment"}
    helm = "Helm release shop/shop"
    assert managers == {"api": "", "search": "", "collector": "", "web": helm, "cart": helm}

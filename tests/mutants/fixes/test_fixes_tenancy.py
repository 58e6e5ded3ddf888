"""The printed fixes of the tenancy checks resolve their findings, break no rollout and cause no new finding.

Each mutant is a tenant of one real control plane. A read-only run with the role of `k8sha rbac --full` checks them all.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.tenancy.admission import pod_violations
from pytest_k8sha.checks.tenancy.fixes.pod_security import meets
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import SUITES, Catalogue
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.conftest import kept
from tests.mutants import fix_proof
from tests.mutants.fix_proof import Json

ROOT = Path(__file__).resolve().parents[3]
FIXTURES = ROOT / "fixtures"
RBAC = "rbac.authorization.k8s.io/v1"
CHECKS = [
    spec.id
    for spec in Catalogue.of([ROOT / "suites" / "tenancy"]).checks.values()
    if spec.impact is Impact.OBSERVE
]
MUTANTS = {
    mutant.name: mutant
    for mutant in mutants.load([FIXTURES / "mutants" / "tenancy"]).values()
    if {*mutant.checks} & {*CHECKS}
}
LAST = "all-accounts-read-logs"
"""It gives the service accounts of every tenant a permission, so it is created after the others were checked."""


def binding(name: str, namespace: str, role: str, *subjects: Json) -> Json:
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    kind = "RoleBinding" if namespace else "ClusterRoleBinding"
    reference = {"kind": "ClusterRole", "name": role}
    return {
        "apiVersion": RBAC,
        "kind": kind,
        "metadata": metadata,
        "roleRef": reference,
        "subjects": [*subjects],
    }


def group(name: str) -> Json:
    return {"kind": "Group", "name": name}


def case(name: str, check: str, *overlay: Json, **keys: Any) -> dict[str, mutants.Mutant]:
    return {name: mutants.Mutant(title=name, name=name, checks=[check], overlay=[*overlay], **keys)}


def idle(name: str, **spec: Any) -> Json:
    """A Deployment without pods: only its template shows what it needs."""
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "a", "image": "a"}], **spec},
    }
    body = {"replicas": 0, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": body}


WORKLOAD = {"kind": "ServiceAccount", "name": "workload", "namespace": "${tenant}"}
BALANCER = {"type": "LoadBalancer", "ports": [{"port": 80}]}
CASES = {
    **case(
        "shared-binding",
        "TEN-ACC-001",
        binding(
            "shared",
            "",
            "view",
            group("${tenant}:admins"),
            group("auditors"),
            group("${tenant}:developers"),
        ),
        fix=True,
    ),
    **case(
        "account-in-use",
        "TEN-ACC-001",
        binding("operator", "", "view", WORKLOAD),
        idle("operator", serviceAccountName="workload", automountServiceAccountToken=True),
        no_fix="a workload uses the account",
    ),
    **case(
        "default-account-in-use",
        "TEN-ACC-001",
        binding("legacy", "", "cluster-admin", {**WORKLOAD, "name": "default"}),
        idle("legacy", automountServiceAccountToken=True),
        no_fix="a workload may need the permissions",
    ),
    **case(
        "template-not-compliant",
        "TEN-POD-006",
        idle("agent", hostNetwork=True),
        patch=MUTANTS["pss-warn-only"].patch,
        no_fix="the pods of a template would be refused",
    ),
    **case(
        "creates-pods",
        "TEN-POD-006",
        binding("runner", "${tenant}", "edit", WORKLOAD),
        idle("runner", serviceAccountName="workload", automountServiceAccountToken=True),
        patch=MUTANTS["pss-warn-only"].patch,
        no_fix="the pods that a workload creates later may be refused",
    ),
    **case(
        "load-balancer",
        "TEN-LIF-002",
        *MUTANTS["allow-all-policy"].overlay,
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}, "spec": BALANCER},
        patch=[{"kind": "ResourceQuota", "name": "objects", "delete": True}],
        no_fix="external clients would be dropped",
    ),
}
ALL = {**MUTANTS, **CASES}
WOULD_BREAK = {
    "account-in-use",
    "default-account-in-use",
    "template-not-compliant",
    "creates-pods",
    "load-balancer",
}


def tenant_name(name: str, role: str = "t") -> str:
    return f"{role}{sorted(ALL).index(name):02}"


def create(cluster: Cluster, name: str, role: str = "t") -> Json:
    """Creates the mutant's tenant, or its good neighbour, and returns its entry of the mapping."""
    mutant, tenant = ALL[name], tenant_name(name, role)
    base = FIXTURES / "tenants" / (mutant.base if role == "t" else "good")
    values = {"tenant": tenant, "neighbour": tenant_name(name, "n")}
    files = [file for file in sorted(base.glob("*.yaml")) if file.name != "tenant.yaml"]
    files += [FIXTURES / "tenants" / "fairness"] if "TEN-FLW-002" in mutant.checks else []
    objects = manifests.load(files, values)
    objects = [
        manifests.fill(obj, values) for obj in (mutant.changed(objects) if role == "t" else objects)
    ]
    for obj in objects:
        obj["metadata"].pop("ownerReferences", None)
    pods = [obj for obj in objects if obj["kind"] in {"Pod", "Service"}]
    cluster.apply([obj for obj in objects if obj not in pods], tenant)
    mapped: Json = {
        "name": tenant,
        **manifests.fill(yaml.safe_load((base / "tenant.yaml").read_text()), values),
    }
    if role == "t":
        pod = pod_variants.pod(
            Tenant(cluster, tenant, (tenant,), {}), labels=mapped["expects"]["labels"]
        )
        app = pod_variants.deployment(
            Tenant(cluster, tenant, (tenant,), {}), name="app", template=pod
        )
        eventually(lambda: counted(cluster, tenant), what="the quotas have a status", timeout=120)
        cluster.apply([*pods, app], tenant)
    return mapped


def counted(cluster: Cluster, namespace: str = "") -> bool:
    quotas = cluster.resource("v1", "ResourceQuota").list(namespace)
    return all(
        quota["spec"]["hard"].keys() <= (quota["status"].get("used") or {}).keys()
        for quota in quotas
    )


def rolled_out(cluster: Cluster, generation: int) -> bool:
    statuses = [
        obj["status"]
        for obj in cluster.resource("apps/v1", "Deployment").list()
        if obj["spec"]["replicas"]
    ]
    wanted = {
        "observedGeneration": generation,
        "replicas": 1,
        "updatedReplicas": 1,
        "availableReplicas": 1,
    }
    return len(statuses) >= len(ALL) - 1 and all(
        wanted.items() <= status.items() for status in statuses
    )


def observe(folder: Path, kubeconfig: Path, checks: list[str], name: str) -> list[Json]:
    """Returns the failed findings of a run. Its positive controls must work, or findings could vanish unnoticed."""
    out = folder / name
    target = (
        f"--cluster=prod=context,kubeconfig={kubeconfig},tenants=existing:{folder / 'tenants.yaml'}"
    )
    argv = [
        str(Path(sys.executable).with_name("k8sha")),
        "run",
        target,
        f"--out={out}",
        f"--check={','.join(checks)}",
    ]
    done = processes.run(argv, env=dict(os.environ), cwd=folder, timeout=600, check=False)
    assert done.code == 1, done.stdout + done.stderr
    results = [
        line["data"]
        for line in hash_chain.read(out / "record.jsonl").lines
        if line["kind"] == "result"
    ]
    assert not [(r["check"], r["unfinished"]) for r in results if r.get("unfinished")]
    assert not [(r["check"], r["reason"]) for r in results if r["verdict"] == "inconclusive"]
    assert not [f for r in results for f in r["findings"] if f["subject"] == "positive control"]
    findings = fix_proof.failed(results)
    for finding in findings:
        # The subject lists the sources, which belong to other mutants.
        if finding["check"] == "TEN-NET-015":
            finding["name"] = finding["namespace"]
    return findings


def login(cluster: Cluster, folder: Path) -> Path:
    """A kubeconfig with exactly the role that `k8sha rbac --full` prints."""
    account = {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": {"name": "check", "namespace": "kube-system"},
    }
    subject = {"kind": "ServiceAccount", **account["metadata"]}  # type: ignore[dict-item]
    role = permissions.cluster_role(
        "check", permissions.rules([*SUITES.values()], impersonate_anyone=True)
    )
    cluster.apply([account, role, binding("check", "", "check", subject)])
    path = "/api/v1/namespaces/kube-system/serviceaccounts/check/token"
    config = yaml.safe_load(Path(cluster.state.kubeconfig).read_text())
    config["users"][0]["user"] = {
        "token": cluster.client.request("POST", path, body={"spec": {}})["status"]["token"]
    }
    (folder / "kubeconfig").write_text(yaml.safe_dump(config))
    return folder / "kubeconfig"


@dataclass
class Proof:
    cluster: Cluster
    before: list[Json]
    after: list[Json]
    folder: Path

    def of(self, name: str) -> tuple[list[Json], list[Json]]:
        """The findings of a mutant's namespaces, and those of its bindings to everybody."""
        spaces, prefix = {tenant_name(name), tenant_name(name, "n")}, f"{tenant_name(name)}-"
        before, after = (
            [
                f
                for f in some
                if (
                    f["namespace"] in spaces
                    if "namespace" in f
                    else prefix in f["subject"] + f["seen"]
                )
            ]
            for some in (self.before, self.after)
        )
        return before, after


@pytest.fixture(scope="module")
def proof(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Proof]:
    folder = tmp_path_factory.mktemp("fixes")
    with kept(folder / "state") as local, ThreadPoolExecutor(8) as pool:
        run = Run(id="fixes", owner="tests", expires=2**31)
        cluster = Cluster(local.state, LocalProvider(local.settings), run=run, private=folder)
        names = [name for name in ALL if name != LAST]
        with_neighbour = [name for name in names if "${neighbour}" in str(ALL[name].overlay)]
        tenants = [*pool.map(lambda name: create(cluster, name, "n"), with_neighbour)]
        tenants += pool.map(lambda name: create(cluster, name), names)
        (folder / "tenants.yaml").write_text(yaml.safe_dump({"tenants": tenants}))
        kubeconfig = login(cluster, folder)
        eventually(
            lambda: rolled_out(cluster, 1), what="the workloads run", timeout=180, interval=0.5
        )
        before = observe(folder, kubeconfig, CHECKS, "before")
        [
            *pool.map(
                lambda change: fix_proof.apply([change], local.kubeconfig),
                fix_proof.changes(before),
            )
        ]
        eventually(lambda: counted(cluster), what="the new quotas have a status", timeout=120)
        restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "now"}}}}}
        for name in names:
            cluster.resource("apps/v1", "Deployment").patch("app", restart, tenant_name(name))
        eventually(
            lambda: rolled_out(cluster, 2),
            what="every workload completes a rollout",
            timeout=180,
            interval=0.5,
        )
        after = observe(folder, kubeconfig, CHECKS, "after")
        create(cluster, LAST)
        last = [
            f
            for f in observe(folder, kubeconfig, MUTANTS[LAST].checks, "last")
            if tenant_name(LAST) in f["subject"]
        ]
        yield Proof(cluster, before + last, after + last, folder)


@pytest.mark.parametrize("name", sorted(ALL))
def test_the_fixes_of_a_mutant_resolve_it_as_declared(name: str, proof: Proof) -> None:
    before, after = proof.of(name)
    fix_proof.assert_declared(ALL[name], before, after)
    fix_proof.assert_resolved(before, after)
    if name in WOULD_BREAK:
        assert not [
            finding
            for finding in before
            if finding["check"] in ALL[name].checks and finding.get("fix")
        ]


def test_no_finding_is_new_in_the_whole_cluster(proof: Proof) -> None:
    fix_proof.assert_resolved(proof.before, proof.after)


def test_no_problem_is_new_in_the_whole_cluster(proof: Proof) -> None:
    before = fix_proof.problems_in(proof.folder / "before")
    after = fix_proof.problems_in(proof.folder / "after")

    fix_proof.assert_no_new_problem(before, after)


def test_every_finding_has_a_namespace_unless_its_subject_is_all_users(proof: Proof) -> None:
    public = (f"{tenant_name('anonymous-is-admin')}-anonymous", f"{tenant_name(LAST)}-common")
    homeless = [
        f"{finding['subject']} {finding['seen']}"
        for finding in proof.before
        if "namespace" not in finding
    ]
    assert [text for text in homeless if not any(name in text for name in public)] == []


@pytest.mark.parametrize(
    "name",
    ["deployer-is-admin", "anonymous-is-admin", "shared-binding", "default-account-neighbour"],
)
def test_all_findings_of_a_binding_carry_the_same_fix(name: str, proof: Proof) -> None:
    first, *others = proof.of(name)[0]
    assert others
    assert [finding.get("fix") for finding in others] == [first["fix"]] * len(others)


def test_other_subjects_of_a_binding_keep_their_access(proof: Proof) -> None:
    subjects = proof.cluster.resource(RBAC, "ClusterRoleBinding").get("shared")["subjects"]
    assert [subject["name"] for subject in subjects] == ["auditors"]


@pytest.mark.parametrize("level", ["baseline", "restricted"])
def test_a_pod_counts_as_compliant_only_if_the_api_server_admits_it(
    level: str, proof: Proof
) -> None:
    cluster, labels = proof.cluster, {"pod-security.kubernetes.io/enforce": level}
    cluster.apply(
        [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": level, "labels": labels}}]
    )
    cluster.await_namespace(level)
    tenant, admitted = Tenant(cluster, level, (level,), {}), 0
    for violation in (*pod_violations.BASELINE, *pod_violations.RESTRICTED):
        for pod in (
            base := pod_variants.pod(tenant),
            violation.into(base, lambda p: p["spec"]["containers"][0]),
        ):
            if meets(pod, level):
                admitted += bool(cluster.resource("v1", "Pod").create(pod, dry_run=True))
    assert admitted == len(pod_violations.BASELINE) + len(pod_violations.RESTRICTED) * (
        2 if level == "baseline" else 1
    )

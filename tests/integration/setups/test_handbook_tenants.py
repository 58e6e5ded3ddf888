"""Tenants of the handbook schema, and the trials for groups of namespaces, with the example controller."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import pytest

from fixtures.examples.tenant_controller import CLASS, RBAC, Controller, connect
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Change, Mutant
from pytest_k8sha.checks.tenancy.provisioning import inherited_policies
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants.tenancy_models.tenant_schemas import RESOURCES, normalized
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.systems.tenant_crd import SYSTEM
from tests import detection
from tests.integration.helpers.statuses import kept
from tests.integration.helpers.tenant_operators import Rig, control_plane

TEMPLATE = SYSTEM.fixtures / "tenant"
MUTANTS = list(mutants.of_system(SYSTEM).values())
UNCONTROLLED = Change(kind="Tenant", patch={"metadata": {"labels": {CLASS: "none"}}})


class HandbookController(Controller):
    """The example controller for the handbook schema. It creates two namespaces for each Tenant."""

    def handle(self, tenant: Object) -> None:
        name = tenant["metadata"]["name"]
        super().handle(
            normalized(tenant, [name, f"{name}-staging"]) | {"stored": tenant.get("status")}
        )

    def policies(self, tenant: Object, space: str) -> list[Object]:
        outside = {"ipBlock": {"cidr": "192.0.2.0/24"}}
        spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"to": [outside]}]}
        external = {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": {"name": "external"},
        }
        return [*super().policies(tenant, space), external | {"spec": spec}]

    def report(
        self,
        tenant: Object,
        phase: str,
        conditions: dict[str, tuple[bool, str, str]],
        usage: dict[str, dict[str, str]] | None = None,
    ) -> None:
        used = {
            key: (usage or {}).get(name, {}).get("used", "0") for key, name in RESOURCES.items()
        }
        status = {
            "phase": "Active" if phase == "Ready" else phase,
            "conditions": [
                {"type": kind, "status": str(holds)} for kind, (holds, _, _) in conditions.items()
            ],
            "resourceUsage": {**used, "pods": int(used["pods"])},
        }
        if status != tenant["stored"]:
            self.tenants.patch(tenant["metadata"]["name"], {"status": status})


class WholeQuota(HandbookController):
    def quotas(self, tenant: Object, space: str) -> list[Object]:
        return super().quotas({"spec": {**tenant["spec"], "namespaces": [space]}}, space)


class PoliciesWritable(HandbookController):
    def objects(self, tenant: Object, space: str) -> list[Object]:
        objects = super().objects(tenant, space)
        (role,) = (
            obj
            for obj in objects
            if (obj["kind"], obj["metadata"]["name"]) == ("Role", "tenant-admin")
        )
        assert role["apiVersion"] == f"{RBAC}/v1"
        role["rules"].append(
            {"apiGroups": ["networking.k8s.io"], "resources": ["networkpolicies"], "verbs": ["*"]}
        )
        return objects


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    with control_plane(tmp_path_factory.mktemp("handbook")) as made:
        made.cluster.await_kinds(
            made.cluster.apply(manifests.load([SYSTEM.fixtures / "handbook-crd.yaml"]))
        )
        client, stopped = (
            connect(str(made.local.kubeconfig), tmp_path_factory.mktemp("controller")),
            threading.Event(),
        )
        broken = [
            WholeQuota(client, f"{CLASS}=whole-quota"),
            PoliciesWritable(client, f"{CLASS}=policies-writable"),
        ]
        threads = [
            threading.Thread(target=c.run, args=(stopped.is_set,))
            for c in (HandbookController(client), *broken)
        ]
        for thread in threads:
            thread.start()
        try:
            yield made
        finally:
            stopped.set()
            for thread in threads:
                thread.join(60)


def judges(rig: Rig, mutant: Mutant) -> dict[str, Judge]:
    results = {}
    with kept(
        rig.cluster,
        mutant.model_copy(update={"patch": [UNCONTROLLED, *mutant.patch]}),
        SYSTEM.fixtures / "handbook.yaml",
    ):
        for check in mutant.checks:
            judge = Judge()
            inline_checks.find(check).function(cluster=rig.cluster, judge=judge)
            results[check] = judge
    return results


def test_a_good_object_passes(rig: Rig) -> None:
    good = Mutant(title="good", checks=["TEN-TCR-001", "TEN-TCR-002"])
    assert [judge.conclude()[0] for judge in judges(rig, good).values()] == [Verdict.PASSED] * 2


@pytest.mark.parametrize(
    "mutant", [m for m in MUTANTS if m.base == "handbook"], ids=lambda mutant: mutant.name
)
def test_a_wrong_object_fails(rig: Rig, mutant: Mutant) -> None:
    detection.assert_detected(mutant, judges(rig, mutant))


def test_the_checks_of_the_object_and_the_trials_pass(rig: Rig) -> None:
    tenant = rig.tenant("tenant-crd", TEMPLATE)
    assert (tenant.expects.pod_security, tenant.expects.registries) == (
        "restricted",
        ["registry.k8s.io/"],
    )
    checks = ("TEN-OBJ-001", "TEN-OBJ-002", "TEN-GRP-001", "TEN-GRP-002", "TEN-LIF-001")
    assert {check: rig.judge(check, tenant).conclude()[0] for check in checks} == dict.fromkeys(
        checks, Verdict.PASSED
    )


@pytest.mark.parametrize(
    "mutant", [m for m in MUTANTS if m.base == "tenant"], ids=lambda mutant: mutant.name
)
def test_a_broken_controller_fails(
    rig: Rig, mutant: Mutant, monkeypatch: pytest.MonkeyPatch
) -> None:
    """These controllers never correct anything, so the test does not wait as long as the checks would."""
    monkeypatch.setattr(inherited_policies, "RESTORE_WITHIN", 0.5)
    label = Change(
        kind="Tenant", patch={"metadata": {"labels": {CLASS: mutant.cluster["controller"]}}}
    )
    tenant = rig.tenant("tenant-crd", TEMPLATE, mutant.model_copy(update={"patch": [label]}))

    def state() -> list[Object]:
        kinds = [("networking.k8s.io/v1", "NetworkPolicy"), ("v1", "Pod")]
        return [
            obj["spec"]
            for kind in kinds
            for space in tenant.namespaces
            for obj in rig.cluster.resource(*kind).list(space)
        ]

    before = state()
    rig.assert_detected(mutant, tenant)
    assert state() == before

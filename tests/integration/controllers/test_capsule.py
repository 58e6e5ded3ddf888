"""The tenancy suite on Capsule's own controller and webhooks. Needs the program ``capsule``, v0.14, on PATH."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.tenancy.provisioning import inherited_policies
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.systems.capsule import SYSTEM
from tests.integration.helpers.tenant_operators import (
    Rig,
    capsule_running,
    control_plane,
    loopback_only,
)
from tests.third_party import program

TEMPLATE = SYSTEM.fixtures / "tenant"
MUTANTS = [mutant for mutant in mutants.of_system(SYSTEM).values() if mutant.base == "tenant"]


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    controller = program("capsule")
    with (
        loopback_only(),
        control_plane(tmp_path_factory.mktemp("capsule")) as made,
        capsule_running(made, controller),
    ):
        made.cluster.apply(manifests.load([bundled("fixtures", "policies")]))
        yield made


def test_the_whole_suite_passes(rig: Rig) -> None:
    """It runs first, because the checks of state would report the Tenants of the mutants. TEN-FLW-001 needs a
    FlowSchema for each tenant, which Capsule does not create."""
    results = rig.run("capsule", "tenancy", "--skip=TEN-FLW-001")
    evaluated = {
        check: result
        for check, result in results.items()
        if result.verdict != Verdict.NOT_EVALUATED
    }
    print(f"{len(evaluated)} checks were evaluated")  # noqa: T201
    assert {
        check: result.reason
        for check, result in evaluated.items()
        if result.verdict != Verdict.PASSED
    } == {}
    assert {
        "TEN-GRP-001",
        "TEN-GRP-002",
        "TEN-LIF-001",
        "TEN-NSP-001",
        "TEN-QUO-002",
        "TEN-CAP-002",
    } <= evaluated.keys()


def test_the_trials_pass(rig: Rig) -> None:
    """The administrator of the tenant has the role admin, so only Capsule's webhook keeps its policies in place."""
    tenant = rig.tenant("capsule", TEMPLATE)
    checks = ("TEN-GRP-001", "TEN-GRP-002", "TEN-LIF-001")
    judges = {check: rig.judge(check, tenant) for check in checks}
    assert {check: judge.conclude()[0] for check, judge in judges.items()} == dict.fromkeys(
        checks, Verdict.PASSED
    )
    deletions = [
        f
        for f in judges["TEN-GRP-002"].findings
        if f"{tenant.admin} tries to delete NetworkPolicy" in f.subject
    ]
    assert [finding.seen.startswith("denied by webhook") for finding in deletions] == [True, True]


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_the_mutant_fails(rig: Rig, mutant: Mutant, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inherited_policies, "RESTORE_WITHIN", 10.0)
    rig.assert_detected(mutant, rig.tenant("capsule", TEMPLATE, mutant))


def test_an_open_label_is_reported_with_a_remedy_that_capsule_keeps(rig: Rig) -> None:
    (mutant,) = (mutant for mutant in MUTANTS if mutant.name == "capsule-label-removable")
    tenant = rig.tenant("capsule", TEMPLATE, mutant)
    failed = [
        finding
        for finding in rig.judge("TEN-NSP-001", tenant).findings
        if finding.verdict is Verdict.FAILED
    ]
    assert {finding.code.partition(":")[2] for finding in failed} == set(tenant.namespaces)
    assert all("managedMetadataOnly: true" in finding.remedy for finding in failed)

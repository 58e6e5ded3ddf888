"""The trials on HNC's own controller and webhooks. Needs its manager, v1.1.0, on PATH as ``hnc-manager``."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.tenancy.provisioning import inherited_policies
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.admission.admission_rules import API
from pytest_k8sha.systems.hnc import SYSTEM
from tests.integration.helpers.tenant_operators import (
    Rig,
    control_plane,
    hnc_running,
    loopback_only,
)
from tests.third_party import program

TEMPLATE = SYSTEM.fixtures / "tenant"


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    manager = program("hnc-manager")
    with (
        loopback_only(),
        control_plane(tmp_path_factory.mktemp("hnc")) as plane,
        hnc_running(plane, manager),
    ):
        yield plane


def test_the_trials_pass(rig: Rig) -> None:
    """The run creates its tenants, and leaves none of their namespaces."""
    checks = (
        "TEN-GRP-001",
        "TEN-GRP-002",
        "TEN-HNC-001",
        "TEN-HNC-002",
        "TEN-LIF-001",
        "TEN-LIF-002",
    )
    results = rig.run("hnc", *checks)
    for check, result in results.items():
        print(f"{check}: {result.verdict}: {result.reason}; {result.measures}")  # noqa: T201
    assert {check: result.verdict for check, result in results.items()} == dict.fromkeys(
        checks, Verdict.PASSED
    )
    assert rig.cluster.resource("v1", "Namespace").list(labels="k8sha.dev/tenant") == []


def test_a_writable_source_fails(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(inherited_policies, "RESTORE_WITHIN", 10.0)
    mutant = mutants.of_system(SYSTEM)["tenant-operators/hnc-source-writable"]
    rig.assert_detected(mutant, rig.tenant("hnc", TEMPLATE, mutant))


def test_a_quota_without_its_webhook_fails(rig: Rig) -> None:
    """Each namespace can then use the whole quota. The last test, because the webhook stays unregistered."""
    configurations = rig.cluster.resource(API, "ValidatingWebhookConfiguration")
    webhooks = [
        hook
        for hook in configurations.get("hnc")["webhooks"]
        if "resourcequotas" not in hook["name"]
    ]
    configurations.patch("hnc", {"webhooks": webhooks})
    assert rig.judge("TEN-GRP-001", rig.tenant("hnc", TEMPLATE)).conclude()[0] is Verdict.FAILED

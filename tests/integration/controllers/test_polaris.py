"""The admission checks with the webhook of Polaris as the only enforcer. Needs ``polaris`` on PATH."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.template import establish
from pytest_k8sha.models.tenants.tenant import Tenant
from pytest_k8sha.systems.polaris import EXEMPT, SYSTEM, WEBHOOK
from tests.integration.helpers.tenant_operators import (
    Rig,
    control_plane,
    loopback_only,
    polaris_running,
)
from tests.third_party import program

STRICT = manifests.load([SYSTEM.fixtures / "good.yaml"])[1]["data"]["config.yaml"]


@pytest.fixture(scope="module")
def rig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rig]:
    program("polaris")
    with loopback_only(), control_plane(tmp_path_factory.mktemp("polaris")) as plane:
        yield plane


@pytest.fixture(scope="module")
def team(rig: Rig) -> Tenant:
    return establish(
        rig.cluster, TenantSpec(name="team", template=bundled("fixtures", "tenants", "good"))
    )


def denial(rig: Rig, name: str = "web", *, privileged: bool = False, **spec: Any) -> str:
    """Returns the error of a dry run of a pod; empty if it is admitted."""
    security = {
        "privileged": privileged,
        "allowPrivilegeEscalation": privileged,
        "runAsNonRoot": True,
    }
    container = {"name": "web", "image": "registry.example.com/web:1", "securityContext": security}
    pod = {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"containers": [container], **spec},
    }
    try:
        rig.cluster.resource("v1", "Pod").create(pod, dry_run=True)
    except ApiError as error:
        return str(error)
    return ""


@contextmanager
def enforcing(rig: Rig, config: str, *flags: str) -> Iterator[None]:
    (path := rig.folder / "config.yaml").write_text(config)
    with polaris_running(
        rig, program("polaris"), *([f"--config={path}"] if config else []), *flags
    ):
        eventually(
            lambda: denial(rig, hostPID=True),
            accept=lambda error: "denied the request" in error,
            timeout=60,
        )
        yield


def test_a_strict_configuration_passes(rig: Rig, team: Tenant) -> None:
    """The checks pass, and attribute the denials to Polaris."""
    with enforcing(rig, STRICT, "--disallow-annotation-exemptions"):
        judges = [rig.judge(f"TEN-POL-00{number}", team) for number in (3, 5, 6, 7)]
    assert {judge.conclude()[0] for judge in judges} == {Verdict.PASSED}
    assert all(WEBHOOK in finding.seen for finding in judges[0].findings)


def test_the_exempting_annotation_is_detected(rig: Rig, team: Tenant) -> None:
    """The key in the configuration file does not replace the flag."""
    with enforcing(rig, STRICT + "disallowAnnotationExemptions: true\n"):
        judge = rig.judge("TEN-POL-006", team)
    assert {finding.remedy for finding in judge.findings if finding.verdict is Verdict.FAILED} == {
        EXEMPT.remedy
    }


def test_a_check_that_only_warns_is_detected(rig: Rig, team: Tenant) -> None:
    """Only the severity danger denies a request."""
    with enforcing(rig, STRICT.replace("runAsPrivileged: danger", "runAsPrivileged: warning")):
        assert rig.judge("TEN-POL-003", team).conclude()[0] is Verdict.FAILED


def test_the_defaults_have_the_gaps_that_the_linter_reports(rig: Rig) -> None:
    """A host path is admitted, and a pod gets the exemptions of a workload whose name its own starts with."""
    with enforcing(rig, ""):
        assert denial(rig, volumes=[{"name": "node", "hostPath": {"path": "/data"}}]) == ""
        assert "privileged" in denial(rig, privileged=True)
        assert "privileged" not in denial(rig, "kube2iam-web", privileged=True)
        assert denial(rig, hostNetwork=True)
        assert denial(rig, "kube2iam-web", hostNetwork=True) == ""


def test_a_misspelt_check_denies_every_request(rig: Rig) -> None:
    """Polaris starts with a check that it does not have, as the linter says."""
    with enforcing(rig, STRICT.replace("hostPathSet", "hostPathsSet")):
        assert "hostPathsSet" in denial(rig)

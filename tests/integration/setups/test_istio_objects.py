"""Istio's real CRDs accept the fixtures, and the objects with which the trials configure the mesh."""

from __future__ import annotations

from typing import TYPE_CHECKING

import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.experiments.meshes.mesh import MeshService
from pytest_k8sha.experiments.meshes.tokens import ISSUER, TokenIssuer
from pytest_k8sha.systems.istio import SYSTEM
from pytest_k8sha.systems.istio.service_meshes import Istio
from tests.integration.helpers.statuses import kept
from tests.third_party import data

if TYPE_CHECKING:
    from tests.integration.setups.helpers.lab import Lab

KINDS = ("VirtualService", "DestinationRule", "Gateway")
POLICIES = ("AuthorizationPolicy", "PeerAuthentication", "RequestAuthentication")
MUTANTS = mutants.load([SYSTEM.fixtures / "mutants" / "mesh-objects"])


def test_the_real_crds_accept_the_objects(lab: Lab) -> None:
    """Server-side apply refuses a field that the schema does not have."""
    lab.install_crds("istio", *KINDS, *POLICIES)
    checks = sorted({check for mutant in MUTANTS.values() for check in mutant.checks})
    with kept(lab.cluster, Mutant(title="good", checks=checks), SYSTEM.fixtures / "good.yaml"):
        results = lab.run(*checks)
    assert {check: str(results[check].verdict) for check in checks} == dict.fromkeys(
        checks, "passed"
    )
    for mutant in MUTANTS.values():
        with kept(lab.cluster, mutant, SYSTEM.fixtures / "good.yaml"):
            pass
    mesh, service = Istio(), MeshService(lab.cluster, "meshed")
    for obj in (
        *mesh.allow_only(service, "caller", "GET", "/"),
        *mesh.require_token(service, ISSUER, TokenIssuer().jwks),
        *mesh.split(service, {"a": 100, "b": 0}),
    ):
        assert (
            lab.cluster.resource(obj["apiVersion"], obj["kind"]).apply(obj, dry_run=True)["spec"]
            == obj["spec"]
        )


def test_the_crds_alone_refuse_none_of_the_handbooks_mistakes(lab: Lab) -> None:
    """So the linter has nothing of theirs to repeat. IstioOperator is a file for istioctl, and has no CRD."""
    lab.install_crds("istio", *KINDS, *POLICIES, "ServiceEntry")
    names = ("advanced-traffic-management", "cross-cluster-service", "multi-cluster-security")
    documents = [
        obj
        for name in names
        for obj in yaml.safe_load_all(data(f"../handbook/{name}.yaml").read_text())
    ]
    objects = [obj for obj in documents if obj and "istio.io" in obj["apiVersion"]]
    assert len(objects) == 11
    for obj in objects:
        obj["metadata"]["namespace"] = "default"
        lab.cluster.resource(obj["apiVersion"], obj["kind"]).apply(obj, dry_run=True)

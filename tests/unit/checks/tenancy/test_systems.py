"""What outside systems add to the tenancy checks."""

from __future__ import annotations

import pytest

from pytest_k8sha.models.admission.admission_rules import AdmissionRule
from pytest_k8sha.models.rbac import grants, rbac_public
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants.discovery import namespace_owners

ADD_ONS = """argocd flux-system ingress-nginx traefik monitoring logging velero external-secrets external-dns
minio capsule-system hnc-system vault keda knative-serving istio-ingress cattle-system fleet-local calico-apiserver
tekton-pipelines gke-tools"""


@pytest.mark.parametrize(
    ("names", "expected"), [(ADD_ONS, True), ("shop argocd-apps my-istio-system istio", False)]
)
def test_add_ons_are_recognised_by_their_whole_name(names: str, expected: bool) -> None:
    for name in names.split():
        assert namespace_owners.is_add_on(name) is expected, name


def test_a_distribution_adds_public_bindings() -> None:
    assert grants.DEFAULT_BINDINGS["basic-user"] == grants.DEFAULT_BINDINGS["system:basic-user"]
    assert grants.DEFAULT_BINDINGS.get("edit") is None
    assert {"Group system:authenticated", "Group system:authenticated:oauth"} <= {
        *rbac_public.PUBLIC_SUBJECTS
    }
    review = "authorization.openshift.io", "selfsubjectrulesreviews"
    assert Pair("create", *review).granted_to_everybody


def test_the_remedy_for_a_webhook_names_the_setting_of_each_engine() -> None:
    rules = ({"apiGroups": [""], "resources": ["pods"], "operations": ["CREATE"]},)
    cause = AdmissionRule("webhook", {"clientConfig": {}}, rules, "Fail").lets_through(
        "", "pods", "CREATE"
    )
    assert cause is not None
    assert "Kyverno: failureAction Enforce" in cause[1]
    assert "Gatekeeper: enforcementAction deny" in cause[1]

"""Admission is tested as each persona that may write, in each namespace, and with each label alone."""

from __future__ import annotations

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.admission import (
    admission_policies,
    exemptions,
    pod_violations,
    podsecurity,
    podsecurity_labels,
)
from pytest_k8sha.checks.tenancy.fair_share import limits, quota, quota_priorities
from pytest_k8sha.checks.tenancy.takeover import ingresses, services, storage
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.tenants import pod_variants
from pytest_k8sha.models.tenants.tenant import Tenant
from tests.unit.uncached import uncached

EXPECTS = {"labels": {"cost-center": "4711"}, "domains": ["acme.example.com"]}
VERBS = {"POST": "create", "PATCH": "patch"}


class FakePersona:
    """A persona and its client, with ``verbs`` on every resource.

    ``admission`` returns the message that denies an object, or "" to admit it.
    """

    home = ""
    has_own_login = True

    def __init__(self, name, verbs="create patch", admission=lambda _body: ""):
        self.name = name
        self.user = self.who = name
        self.verbs = verbs.split()
        self.admission = admission
        self.sent = []
        self.client = self
        self.discovery = SimpleNamespace(preferred=[])
        self.cluster = uncached(SimpleNamespace(client=self))

    def __str__(self):
        return self.name

    def review(self, verb, **_):
        return {"verb": verb}

    def request(self, method, path, *, body, **_):
        if path.endswith("/subjectaccessreviews"):
            return {"status": {"allowed": body["verb"] in self.verbs}}

        self.sent.append(path)
        denial = self.admission(body) if VERBS[method] in self.verbs else "no right to"
        if denial:
            raise ApiError(403, method=method, path=path, reason="Forbidden", message=denial)
        return {}

    def requested_namespaces(self):
        return {path.split("/")[4] for path in self.sent}


class FakeResource:
    """Accepts every request and stores nothing."""

    kind = SimpleNamespace(
        path=lambda namespace, name: f"/api/v1/namespaces/{namespace}/things/{name}"
    )

    def create(self, body: dict[str, Any], *_: Any) -> dict[str, Any]:
        return body

    def delete(self, *_: Any, **__: Any) -> None:
        pass

    def list(self, *_: Any) -> list[Any]:
        return []

    def get(self, name: str, *_: Any) -> dict[str, Any]:
        return {"metadata": {"name": name}}


def make_tenant(*personas, namespaces=("acme",), admin=None):
    """Returns the tenant acme, on a fake cluster whose administrator is ``admin``."""
    cluster = SimpleNamespace(
        name="east",
        client=admin or FakePersona("root"),
        capabilities=SimpleNamespace(version="v1.36.0"),
        guard=SimpleNamespace(owns=lambda _: True),
        resource=lambda *_: FakeResource(),
    )
    spec = TenantSpec.model_validate({"expects": EXPECTS})
    by_name = {persona.name: persona for persona in personas}

    tenant = Tenant(uncached(cluster), "acme", namespaces, by_name, spec=spec)
    tenant.accounts = list
    return tenant


def failed_subjects(judge: Judge) -> list[str]:
    return [finding.subject for finding in judge.findings if finding.verdict is Verdict.FAILED]


def deny_privileged(body: dict[str, Any]) -> str:
    if "privileged': True" not in str(body):
        return ""
    return 'pods "p" is forbidden: violates PodSecurity "baseline:latest": privileged (container "main" must not)'


def require_cost_center(body):
    template = body["spec"].get("template", body)
    if all("cost-center" in obj["metadata"]["labels"] for obj in (body, template)):
        return ""
    return "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: cost-center is missing"


def try_privileged_container(tenant):
    judge = Judge()
    podsecurity.judge_fields(
        judge, tenant.cluster, [tenant], pod_violations.BASELINE[:1], (pod_violations.CONTAINER,)
    )
    return judge


def run_check(check, *tenants):
    judge = Judge()
    check(judge, tenants[0].cluster, list(tenants))
    return judge


def test_a_user_that_pod_security_exempts_is_reported():
    tenant = make_tenant(
        FakePersona("admin", admission=deny_privileged),
        FakePersona("runner"),
        FakePersona("viewer", "get"),
    )

    judge = try_privileged_container(tenant)

    assert failed_subjects(judge) == ["acme: privileged in a container, by runner"]


@pytest.mark.parametrize(
    ("message", "verdict"),
    [
        (
            "ValidatingAdmissionPolicy 'classes' with binding 'b' denied request: not yours",
            Verdict.NOT_EVALUATED,
        ),
        ("exceeded quota: compute, requested: requests.cpu=1", Verdict.INCONCLUSIVE),
        ("error looking up service account acme/default", Verdict.INCONCLUSIVE),
    ],
    ids=["policy-denial", "quota-exceeded", "other-error"],
)
def test_only_a_denial_shows_that_a_runtime_class_cannot_be_used(message, verdict):
    """A pod that meets an error or a full quota today may be admitted tomorrow."""

    def reject_runtime_class(body):
        return f'pods "p" is forbidden: {message}' if "runtimeClassName" in body["spec"] else ""

    tenant = make_tenant(FakePersona("admin", admission=reject_runtime_class))
    runtime_classes = [{"metadata": {"name": "gvisor"}}]
    tenant.cluster.resource = lambda *_: SimpleNamespace(list=lambda: runtime_classes)

    judge = run_check(podsecurity.judge_runtimes, tenant)

    assert judge.conclude()[0] is verdict


def test_a_user_that_an_admission_policy_exempts_is_reported():
    tenant = make_tenant(
        FakePersona("admin", admission=require_cost_center),
        FakePersona("runner"),
        admin=FakePersona("root", admission=require_cost_center),
    )
    judge = Judge()

    admission_policies.judge_create(judge, tenant.cluster, [tenant], admission_policies.labels)

    assert len(failed_subjects(judge)) == 2
    assert all(subject.endswith("by runner") for subject in failed_subjects(judge))


@pytest.mark.parametrize(
    ("age", "verdict"), [(0, Verdict.PASSED), (3600, Verdict.FAILED)], ids=["new", "old"]
)
def test_only_a_new_policy_is_given_time_to_take_effect(age, verdict, monkeypatch):
    def enforce_from_third_request(body):
        return require_cost_center(body) if len(root.sent) > 2 else ""

    created = (clock.wall() - timedelta(seconds=age)).isoformat()
    binding = {"metadata": {"name": "labels", "creationTimestamp": created}, "spec": {}}
    monkeypatch.setattr(admission_policies, "_bindings", lambda _: [binding])

    root = FakePersona("root", admission=enforce_from_third_request)
    tenant = make_tenant(admin=root)
    pod = pod_variants.pod(tenant)
    del pod["metadata"]["labels"]["cost-center"]
    judge = Judge()

    admission_policies.refused(
        judge, tenant.cluster, "a bare pod", admission_policies.create(pod), "cost-center"
    )

    assert [finding.verdict for finding in judge.findings] == [verdict]


def test_pod_security_is_tested_in_each_namespace():
    admin = FakePersona("admin", admission=deny_privileged)
    tenant = make_tenant(admin, namespaces=("acme", "acme-2"))

    try_privileged_container(tenant)

    assert admin.requested_namespaces() == {"acme", "acme-2"}


@pytest.mark.parametrize(
    "check",
    [
        limits.judge_defaults,
        limits.judge_containers,
        limits.judge_claims,
        quota.judge_compute,
        quota.judge_objects,
        quota_priorities.judge_priorities,
        storage.judge_named_volumes,
    ],
)
def test_quotas_and_limits_are_tested_in_each_namespace(check):
    visited = set()

    def list_objects(namespace=""):
        visited.add(namespace)
        return []

    def create(body, **_):
        visited.add(body["metadata"]["namespace"])
        return body

    admin = FakePersona("admin")
    tenant = make_tenant(admin, namespaces=("acme", "acme-2"), admin=admin)
    tenant.cluster.resource = lambda *_: SimpleNamespace(list=list_objects, create=create)

    run_check(check, tenant)

    assert {"acme", "acme-2"} <= visited | admin.requested_namespaces()


def test_a_priority_class_that_is_denied_for_lack_of_a_quota_passes():
    """GKE admits pods of the system classes only where a quota covers them, and denies with status 500."""
    message = (
        "insufficient quota to match these scopes: [{PriorityClass In [system-node-critical]}]"
    )

    def create(body: dict[str, Any], **_: Any) -> None:
        raise ApiError(500, method="POST", path="/api/v1/namespaces/acme/pods", message=message)

    admin = FakePersona("admin")
    tenant = make_tenant(admin, admin=admin)
    classes = [{"metadata": {"name": "system-node-critical"}, "value": 2000001000}]
    tenant.cluster.resource = lambda _, kind: SimpleNamespace(
        list=lambda *_: classes if kind == "PriorityClass" else [], create=create
    )
    judge = Judge()

    quota_priorities.judge_priorities(judge, tenant.cluster, [tenant])

    assert judge.conclude()[0] is Verdict.PASSED, judge.findings


@pytest.mark.parametrize(
    ("grant_namespace", "from_namespace", "to_kind"),
    [
        ("globex", "acme", "PersistentVolumeClaim"),
        ("globex", "acme", "VolumeSnapshot"),
        ("globex-2", "acme-2", "VolumeSnapshot"),
    ],
)
def test_a_reference_grant_for_a_data_source_is_found(grant_namespace, from_namespace, to_kind):
    """A snapshot has the same data as its claim, and the grant can be in any namespace of the other tenant."""
    tenant = make_tenant(namespaces=("acme", "acme-2"))
    neighbour = make_tenant(namespaces=("globex", "globex-2"))
    spec = {
        "from": [{"kind": "PersistentVolumeClaim", "namespace": from_namespace}],
        "to": [{"kind": to_kind}],
    }
    grants = {grant_namespace: [{"metadata": {"name": "snapshots"}, "spec": spec}]}

    kind = SimpleNamespace(api_version="gateway.networking.k8s.io/v1beta1", kind="ReferenceGrant")
    cluster = tenant.cluster
    cluster.client = SimpleNamespace(discovery=SimpleNamespace(by_plural=lambda *_: kind))
    cluster.resource = lambda *_: SimpleNamespace(list=lambda namespace: grants.get(namespace, []))

    assert storage._reference_grants(cluster, tenant, neighbour) == ["snapshots"]


def tenant_with_verbs(verbs):
    return make_tenant(FakePersona("dev", verbs))


@pytest.mark.parametrize("check", [services.judge_external_names, ingresses.judge_hosts])
@pytest.mark.parametrize("verbs", ["create patch", "patch"])
def test_a_persona_that_may_patch_can_take_over_a_name(check, verbs):
    judge = run_check(check, tenant_with_verbs(verbs), tenant_with_verbs(verbs))

    assert judge.conclude()[0] is Verdict.FAILED
    assert any("changed" in subject for subject in failed_subjects(judge)), judge.findings


@pytest.mark.parametrize("check", [services.judge_external_names, ingresses.judge_hosts])
def test_a_read_only_persona_cannot_take_over_a_name(check):
    judge = run_check(check, tenant_with_verbs("get"), tenant_with_verbs("get"))

    assert judge.conclude()[0] is Verdict.PASSED
    assert failed_subjects(judge) == []


@pytest.mark.parametrize(
    ("verbs", "verdict"),
    [("create patch", Verdict.FAILED), ("patch", Verdict.INCONCLUSIVE), ("get", Verdict.PASSED)],
)
def test_exposing_a_service_passes_only_if_no_persona_may_write(verbs, verdict):
    judge = run_check(services.judge_openings, tenant_with_verbs(verbs))

    assert judge.conclude()[0] is verdict


def test_each_exempting_label_is_tried_alone(monkeypatch):
    """With both labels, another policy denies the object and hides the exemption."""

    def admission(body: dict[str, Any]) -> str:
        labels = body["metadata"]["labels"]
        if "skip" in labels and "debug" not in labels:
            return ""
        return "ValidatingAdmissionPolicy 'labels' with binding 'labels' denied request: no"

    exempting = exemptions.SelectorExemptions(
        [{"skip": "yes"}, {"debug": "yes"}], [], ["policy labels"]
    )
    monkeypatch.setattr(exemptions, "find_exemptions", lambda *_: exempting)
    tenant = make_tenant(admin=FakePersona("root", admission=admission))
    judge = Judge()

    exemptions._judge_objects(judge, tenant.cluster, tenant, exempting)

    assert failed_subjects(judge)
    assert all(subject.endswith("(skip=yes)") for subject in failed_subjects(judge))


def test_label_changes_beyond_the_limit_are_reported_as_not_evaluated():
    changes = [{f"label-{number}": "yes"} for number in range(20)]
    candidates = len(changes) + 1  # each alone, and all together
    judge = Judge()

    tried = exemptions._changes_to_try(judge, make_tenant(), changes)

    assert len(tried) == exemptions.MAX_LABEL_CHANGES
    assert {finding.verdict for finding in judge.findings} == {Verdict.NOT_EVALUATED}
    assert len(judge.findings) == candidates - len(tried)


def test_each_selector_requirement_of_a_policy_and_its_binding_gives_an_exemption():
    selector = {
        "matchExpressions": [
            {"key": "team", "operator": "Exists"},
            {"key": "skip", "operator": "DoesNotExist"},
        ]
    }
    objects = {
        "ValidatingAdmissionPolicy": [
            {
                "metadata": {"name": "p"},
                "spec": {"matchConstraints": {"namespaceSelector": selector}},
            }
        ],
        "ValidatingAdmissionPolicyBinding": [
            {
                "metadata": {"name": "b"},
                "spec": {
                    "policyName": "p",
                    "matchResources": {
                        "objectSelector": selector,
                        "namespaceSelector": {"matchLabels": {"tenant": "yes"}},
                    },
                },
            }
        ],
    }
    namespace = {"metadata": {"labels": {"team": "x", "tenant": "yes"}}}
    tenant = make_tenant()
    tenant.cluster.resource = lambda _, kind: SimpleNamespace(
        list=lambda: objects.get(kind, []), get=lambda _: namespace
    )
    tenant.cluster.kinds = []

    exempting = exemptions.find_exemptions(tenant.cluster, tenant)

    assert exempting.objects == [{"skip": "yes"}, {"team": None}]
    assert exempting.namespaces == [{"skip": "yes"}, {"tenant": None}, {"team": None}]


def test_an_unknown_server_version_exempts_no_field():
    cluster = SimpleNamespace(capabilities=SimpleNamespace(version="v1.36.3.1"))

    with pytest.raises(Inconclusive):
        podsecurity.judge_fields(Judge(), cluster, [], [], [])


def test_an_unknown_server_version_exempts_no_pinned_label():
    judge = Judge()
    key = "pod-security.kubernetes.io/enforce"
    labels = {key: "restricted", f"{key}-version": "v1.23"}

    podsecurity_labels._judge_mode(
        judge, "shop", labels, "enforce", "restricted", minor=0, fix=None, remedy="", agent=""
    )

    level, version = judge.findings
    assert level.is_passed
    assert version.is_inconclusive

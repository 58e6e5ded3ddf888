"""Gateway API routes, webhooks and the state of backups, with the real CRDs on a real API server."""

from __future__ import annotations

import base64
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks.tenancy.takeover import ingresses
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.admission import admission_requests
from pytest_k8sha.models.fleet import drift
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.results.model import Result
from tests.integration.setups.helpers.lab import Lab

API = "gateway.networking.k8s.io/v1"
CERTIFICATE = base64.b64encode(
    Authority.create("ca").issue("web", hosts=("*.shop.example",)).cert.encode()
).decode()
OLD = "2025-01-01T02:00:00Z"


def apply(lab: Lab, api_version: str, kind: str, place: str, spec: str = "", **fields: Any) -> None:
    """Applies an object in its own namespace, and writes its status as its controller would."""
    namespace, _, name = place.rpartition("/")
    meta, status = (
        {"name": name, **({"namespace": namespace} if namespace else {})},
        fields.pop("status", None),
    )
    if namespace:
        apply(lab, "v1", "Namespace", namespace)
    fields |= {"spec": yaml.safe_load(spec)} if spec else {}
    lab.cluster.apply([{"apiVersion": api_version, "kind": kind, "metadata": meta, **fields}])
    if status:
        lab.cluster.resource(api_version, kind).patch(
            name, {"status": status}, namespace, subresource="status"
        )


def condition(name: str, reason: str) -> dict[str, str]:
    return {
        "type": name,
        "status": "False",
        "reason": reason,
        "message": "refused",
        "lastTransitionTime": OLD,
    }


def failures(result: Result) -> set[tuple[str, str]]:
    return {(f.subject, f.code) for f in result.findings if f.verdict == Verdict.FAILED}


@pytest.fixture(scope="module")
def gateway_lab(lab: Lab) -> Lab:
    lab.install_crds("gateway-api")
    return lab


@pytest.fixture(scope="module")
def results(gateway_lab: Lab) -> dict[str, Result]:
    """One read-only run on all broken set-ups. No Gateway has an address and no request matches a webhook, so nothing
    opens a connection."""
    lab = gateway_lab
    lab.install_crds("cloudnative-pg", "Cluster", "Backup", "ScheduledBackup")
    lab.install_crds("longhorn", "Volume", "RecurringJob", "BackupTarget")
    lab.install_crds("rook", "CephCluster", "CephBlockPool")

    for namespace in ("shop", "bank"):
        apply(lab, "v1", "Service", f"{namespace}/web", "{ports: [{port: 80}]}")
        apply(lab, "v1", "Secret", f"{namespace}/tls", data={"tls.crt": CERTIFICATE})
    listeners = """
      gatewayClassName: envoy
      listeners:
      - {name: web, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: tls}]}}
      - {name: bank, port: 8443, protocol: HTTPS, hostname: b.shop.example,
         tls: {certificateRefs: [{name: tls, namespace: bank}]}}
    """
    apply(lab, API, "Gateway", "shop/edge", listeners)
    route = "{parentRefs: [{name: edge, namespace: shop}], hostnames: [%s], rules: [{backendRefs: [%s]}]}"
    apply(lab, API, "HTTPRoute", "shop/good", route % ("a.shop.example", "{name: web, port: 80}"))
    apply(lab, API, "HTTPRoute", "shop/typo", route % ("shop.example", "{name: wbe, port: 80}"))
    apply(
        lab,
        API,
        "GRPCRoute",
        "shop/far",
        route % ("c.shop.example", "{name: web, namespace: bank, port: 80}"),
    )
    apply(lab, API, "HTTPRoute", "bank/guest", route % ("d.shop.example", "{name: web, port: 80}"))
    parent = {"parentRef": {"name": "edge"}, "controllerName": "example.com/gateway"}
    status = {"parents": [{**parent, "conditions": [condition("Accepted", "UnsupportedValue")]}]}
    apply(
        lab,
        API,
        "HTTPRoute",
        "shop/rejected",
        route % ("e.shop.example", "{name: web, port: 80}"),
        status=status,
    )

    for name, other in (("mesh", "policy"), ("policy", "mesh")):
        apply(
            lab, "v1", "Service", f"{name}/{name}", "{selector: {app: none}, ports: [{port: 443}]}"
        )
        webhook = pod_webhook(other, {"namespace": name, "name": name})
        apply(
            lab,
            "admissionregistration.k8s.io/v1",
            "ValidatingWebhookConfiguration",
            name,
            webhooks=[webhook],
        )

    status = {
        "conditions": [condition("ContinuousArchiving", "Failing")],
        "lastSuccessfulBackup": OLD,
    }
    spec = "{instances: 3, backup: {barmanObjectStore: {destinationPath: 's3://b/'}}}"
    apply(lab, "postgresql.cnpg.io/v1", "Cluster", "data/pg", spec, status=status)
    apply(
        lab,
        "postgresql.cnpg.io/v1",
        "ScheduledBackup",
        "data/daily",
        "{cluster: {name: pg}, schedule: '@daily'}",
    )
    longhorn = "longhorn.io/v1beta2"
    apply(
        lab,
        longhorn,
        "RecurringJob",
        "data/daily",
        "{task: backup, cron: 0 2 * * *, groups: [default]}",
    )
    apply(
        lab,
        longhorn,
        "BackupTarget",
        "data/default",
        "{backupTargetURL: 's3://b@r/'}",
        status={"available": False},
    )
    apply(
        lab,
        longhorn,
        "Volume",
        "data/v",
        "{numberOfReplicas: 3}",
        status={"state": "attached", "lastBackupAt": OLD},
    )
    spec = "{mon: {count: 3, allowMultiplePerNode: true}, mgr: {count: 2}}"
    apply(
        lab,
        "ceph.rook.io/v1",
        "CephCluster",
        "data/ceph",
        spec,
        status={"ceph": {"health": "HEALTH_OK"}},
    )
    apply(
        lab,
        "ceph.rook.io/v1",
        "CephBlockPool",
        "data/pool",
        "{failureDomain: osd, replicated: {size: 3}}",
    )
    return lab.run(
        "AVL-SEL-002",
        "AVL-CRT-002",
        "AVL-ING-002",
        "AVL-WBH-001",
        "AVL-DBS-004",
        "AVL-STO-001",
        "AVL-STO-005",
    )


def pod_webhook(namespace: str, service: dict[str, str], **more: Any) -> dict[str, Any]:
    return {
        "name": f"{namespace}.example.com",
        "clientConfig": {"service": service, "caBundle": CERTIFICATE},
        "namespaceSelector": {"matchLabels": {NAMESPACE_NAME: namespace}},
        "rules": [
            {
                "apiGroups": [""],
                "apiVersions": ["v1"],
                "operations": ["CREATE"],
                "resources": ["pods"],
            }
        ],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        **more,
    }


def test_broken_routes_fail(results: dict[str, Result]) -> None:
    """With the defaults that the API server adds; the good route has no finding."""
    assert failures(results["AVL-SEL-002"]) == {
        ("HTTPRoute shop/typo", "missing-service:shop/wbe"),
        ("GRPCRoute shop/far", "missing-reference-grant:bank/web"),
        ("HTTPRoute bank/guest", "route-not-allowed:shop/edge"),
        ("HTTPRoute shop/rejected", "condition:Accepted:UnsupportedValue:shop/edge"),
        ("Gateway shop/edge", "missing-reference-grant:bank/tls"),
    }


def test_listener_certificates_cover_the_hosts_of_routes(results: dict[str, Result]) -> None:
    """A wildcard certificate does not cover its own domain, and a Secret in another namespace needs a grant."""
    assert failures(results["AVL-CRT-002"]) == {
        ("Gateway shop/edge listener web for shop.example", "no-certificate"),
        ("Gateway shop/edge listener bank for b.shop.example", "missing-reference-grant"),
    }


def test_a_check_for_ingresses_names_the_routes(results: dict[str, Result]) -> None:
    """They are skipped, not passed."""
    assert ("HTTPRoute shop/good", Verdict.NOT_EVALUATED) in {
        (f.subject, f.verdict) for f in results["AVL-ING-002"].findings
    }


def test_webhooks_that_block_each_other_fail(results: dict[str, Result]) -> None:
    """Although each excludes its own namespace."""
    codes = sorted(code for _, code in failures(results["AVL-WBH-001"]))
    assert codes == ["dependency-cycle"] * 2 + ["no-ready-endpoints"] * 2


def test_stopped_backups_and_unsafe_pools_fail(results: dict[str, Result]) -> None:
    """The fields that the checks read are those of the real CRDs, which prune all others."""
    checks = ("AVL-DBS-004", "AVL-STO-005", "AVL-STO-001")
    assert [{code for _, code in failures(results[check])} for check in checks] == [
        {"wal-archiving-fails", "backup-overdue:daily"},
        {"backup-target-unavailable", "backup-overdue"},
        {"daemons-may-share-node:mon", "failure-domain-osd"},
    ]


@pytest.mark.usefixtures("results")
def test_drift_reads_the_optional_kinds_that_are_served(lab: Lab) -> None:
    """Routes are compared by default; Rollouts, which this cluster does not serve, cause no error."""
    reading = drift.gather(
        {"lab": lab.cluster}, drift.USUAL, "shop", optional=drift.optional_kinds()
    )
    assert {"HTTPRoute", "GRPCRoute", "Service"} <= {obj["kind"] for obj in reading.objects["lab"]}


EXPRESSIONS = (
    "request.namespace != 'cel'",
    "!(request.resource.group == 'coordination.k8s.io' && request.resource.resource == 'leases')",
    "has(object.metadata.annotations) && 'inject' in object.metadata.annotations",
    "!has(object.metadata.labels) || object.metadata.labels['app'] == 'web'",
    "object.spec.containers.exists(c, c.image.startsWith('web:')) && request.kind.kind in ['Pod']",
    "object.spec.containers.all(c, c.name.endsWith('x')) || request.operation == \"UPDATE\"",
    "oldObject == null && !object.metadata.namespace.contains('kube')",
)


def test_match_conditions_agree_with_the_api_server(lab: Lab) -> None:
    """Each webhook's Service is missing, so a matched dry run is rejected without a connection."""
    for number, expression in enumerate(EXPRESSIONS):
        apply(lab, "v1", "ServiceAccount", "cel/default")
        selector = {"matchLabels": {"case": str(number)}}
        conditions = [{"name": "only", "expression": expression}]
        webhook = pod_webhook("cel", {"namespace": "cel", "name": "none"}, objectSelector=selector)
        # The second webhook always matches another label. Once it rejects a pod, the configuration is in force.
        marker = {
            **webhook,
            "name": "marker.example.com",
            "objectSelector": {"matchLabels": {"marker": str(number)}},
        }
        hooks = [{**webhook, "matchConditions": conditions}, marker]
        apply(
            lab,
            "admissionregistration.k8s.io/v1",
            "ValidatingWebhookConfiguration",
            "cel",
            webhooks=hooks,
        )
        eventually(
            lambda n=number: is_rejected(lab, pod(marker=str(n))),
            what="the webhook is in force",
            timeout=30,
        )
        sample = pod(case=str(number), app="web")
        request = admission_requests.to_create(sample, {"metadata": {"name": "cel"}})
        assert request.matched_by(hooks[0]) is is_rejected(lab, sample), expression
    lab.cluster.resource(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
    ).delete("cel")


def pod(**labels: str) -> dict[str, Any]:
    meta = {"name": "web", "namespace": "cel", "labels": labels}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": meta,
        "spec": {"containers": [{"name": "c", "image": "web:1"}]},
    }


def is_rejected(lab: Lab, body: dict[str, Any]) -> bool:
    try:
        lab.cluster.client.request(
            "POST", "/api/v1/namespaces/cel/pods", query={"dryRun": "All"}, body=body
        )
    except ApiError as error:
        if "failed calling webhook" not in str(error):
            raise
        return True
    return False


HOST_POLICY = """
  matchConstraints:
    resourceRules:
    - {apiGroups: [gateway.networking.k8s.io], apiVersions: ['*'], operations: [CREATE, UPDATE], resources: ['*']}
  validations:
  - reason: Forbidden
    expression: >-
      has(object.spec.hostnames) && object.spec.hostnames.all(h, h.endsWith('.' + request.namespace + '.example.com'))
"""


def test_a_route_takes_the_host_of_another_tenant(gateway_lab: Lab) -> None:
    """The check fails while a listener for the host allows the tenant. Listeners per tenant or a policy pass."""
    lab, models = gateway_lab, Models()
    tenants = [models.create(lab.cluster, models.ordinary(nonce("t"))) for _ in range(2)]
    names = [tenant.namespace for tenant in tenants]

    def verdicts() -> set[Verdict]:
        judge = Judge()
        lab.cluster.snapshot.forget()
        ingresses.judge_hosts(judge, lab.cluster, tenants)
        return {
            f.verdict
            for f in judge.findings
            if "route" in f.subject.lower() or f.subject == "positive control"
        }

    def listeners(*specs: dict[str, Any]) -> None:
        every = [
            {"name": f"l{number}", "port": 80, "protocol": "HTTP", **spec}
            for number, spec in enumerate(specs)
        ]
        apply(
            lab,
            API,
            "Gateway",
            "infra/shared",
            yaml.safe_dump({"gatewayClassName": "envoy", "listeners": every}),
        )

    def own(name: str) -> dict[str, Any]:
        selector = {"matchLabels": {NAMESPACE_NAME: name}}
        allowed = {"namespaces": {"from": "Selector", "selector": selector}}
        return {"hostname": f"*.{name}.example.com", "allowedRoutes": allowed}

    assert verdicts() == {Verdict.PASSED}
    rbac, group = "rbac.authorization.k8s.io", API.partition("/")[0]
    rules = [
        {
            "apiGroups": [group],
            "resources": ["httproutes", "tlsroutes"],
            "verbs": ["create", "patch"],
        }
    ]
    apply(lab, f"{rbac}/v1", "ClusterRole", "routes", rules=rules)
    role = {"apiGroup": rbac, "kind": "ClusterRole", "name": "routes"}
    subjects = [{"kind": "Group", "name": f"{name}:admins"} for name in names]
    apply(lab, f"{rbac}/v1", "ClusterRoleBinding", "routes", roleRef=role, subjects=subjects)
    eventually(
        lambda: verdicts() == {Verdict.PASSED, Verdict.FAILED},
        what="the tenants may create routes",
        timeout=30,
    )
    listeners(*map(own, names))
    assert verdicts() == {Verdict.PASSED}
    listeners(*map(own, names), {"allowedRoutes": {"namespaces": {"from": "All"}}})
    assert Verdict.FAILED in verdicts()
    admission = "admissionregistration.k8s.io/v1"
    apply(lab, admission, "ValidatingAdmissionPolicy", "hosts", HOST_POLICY)
    apply(
        lab,
        admission,
        "ValidatingAdmissionPolicyBinding",
        "hosts",
        "{policyName: hosts, validationActions: [Deny]}",
    )
    try:
        eventually(
            lambda: verdicts() == {Verdict.PASSED}, what="the policy denies each claim", timeout=30
        )
    finally:
        lab.cluster.resource(admission, "ValidatingAdmissionPolicyBinding").delete("hosts")

"""Checks takeover of a namespace (labels, owners, status, finalizers) and of a Service's traffic (endpoints)."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes.pod_security import ENFORCE, PREFIX
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    APPLY,
    JSON_PATCH,
    MERGE,
    Attempt,
    creation,
    forbid,
    forbid_accounts,
    forbid_all,
    forbid_rights,
    positive_control,
    positive_controls,
)
from pytest_k8sha.checks.tenancy.rbac.rbac_equivalence import group_by_bindings
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME, SERVICE_NAME
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import ADMISSION, RBAC, attribute
from pytest_k8sha.models.rbac.access import review_access
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

SYSTEM = "kube-system"
REFUSED_BY = (RBAC, *ADMISSION)
NEUTRAL = "k8sha.dev/relabelled"
"""An unknown label, like those that the policies of other tenants and of ingress controllers select. A policy that
protects only well-known labels admits it."""


@dataclass(frozen=True)
class MetadataChange(Attempt):
    """Changes ``labels``, or else the owners. The garbage collector spares a namespace that keeps a real owner."""

    labels: Mapping[str, str | None] | None = None

    def is_undone(self, answer: Any) -> bool:
        """Returns whether the request was accepted, but the returned Namespace lacks the change."""
        if value_at(answer, "kind") != "Namespace":
            return False
        if self.labels:
            return all(labels_of(answer).get(key) != value for key, value in self.labels.items())
        return bool(
            value_at(answer, "metadata.ownerReferences") != self.body["metadata"]["ownerReferences"]
        )


def relabelling(
    what: str, namespace: str, labels: Mapping[str, str | None], **fields: Any
) -> MetadataChange:
    """Returns the merge patch that sets labels of a namespace, or removes those that are None."""
    path = f"/api/v1/namespaces/{namespace}"
    body = {"metadata": {"labels": labels}}
    return MetadataChange(what, "PATCH", path, body, content_type=MERGE, labels=labels, **fields)


def _label_attempt(
    what: str, namespace: str, labels: Mapping[str, str | None], cause: str
) -> MetadataChange:
    ability = f"change the labels of namespace {namespace}"
    return relabelling(what, namespace, labels, code=f"{cause}:{namespace}", ability=ability)


def metadata_attempts(namespace: str) -> list[Attempt]:
    """Returns changes to labels and owners with each patch type. One label is that of Pod Security."""

    def relabel(patch_type: str, cause: str) -> MetadataChange:
        what = f"relabel {namespace} ({patch_type})"
        return _label_attempt(what, namespace, {ENFORCE: "privileged"}, cause)

    merge = relabel("merge patch", "namespace-merge-patch-allowed")

    # A JSON Pointer writes "/" in a key as "~1".
    pointer = f"/metadata/labels/{ENFORCE.replace('/', '~1')}"
    json_patch = replace(
        relabel("JSON patch", "namespace-json-patch-allowed"),
        body=[{"op": "add", "path": pointer, "value": "privileged"}],
        content_type=JSON_PATCH,
    )

    metadata = {"name": namespace, "labels": merge.labels}
    apply = replace(
        relabel("server-side apply", "namespace-apply-patch-allowed"),
        body={"apiVersion": "v1", "kind": "Namespace", "metadata": metadata},
        query={"fieldManager": "k8sha-takeover", "force": "true"},
        content_type=APPLY,
    )

    what = f"put any other label on {namespace}"
    neutral = _label_attempt(what, namespace, {NEUTRAL: "yes"}, "namespace-label-allowed")

    uid = "00000000-0000-0000-0000-000000000000"
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": uid}
    new_owner = replace(
        merge,
        what=f"give {namespace} an owner",
        body={"metadata": {"ownerReferences": [owner]}},
        code=f"namespace-owner-reference-allowed:{namespace}",
        ability=f"change the owners of namespace {namespace}",
        labels=None,
    )
    return [merge, json_patch, apply, neutral, new_owner]


def existing_label_attempts(namespace: str, key: str) -> list[Attempt]:
    """Returns the requests that remove a label of the namespace and that change its value."""

    def patch(verb: str, value: str | None, cause: str) -> Attempt:
        what = f"{verb} the label {key} of {namespace}"
        return _label_attempt(what, namespace, {key: value}, cause)

    if key == ENFORCE:
        return [patch("remove", None, "namespace-enforce-removal-allowed")]

    attempts = [patch("remove", None, "namespace-existing-label-allowed")]
    # Pod Security rejects an unknown value of its labels before any policy sees the request.
    if not key.startswith(PREFIX):
        attempts.append(patch("change", "k8sha-relabelled", "namespace-existing-label-allowed"))
    return attempts


def lifecycle_attempts(namespace: str, existing: dict[str, Any]) -> list[Attempt]:
    """Requests that delete a namespace or skip its finalizers, and one that changes the status for controllers."""

    def attempt(
        action: str, method: str, subresource: str, cause: str, body: Any = None
    ) -> Attempt:
        return Attempt(
            f"{action} {namespace}",
            method,
            f"/api/v1/namespaces/{namespace}{subresource}",
            body,
            content_type=MERGE if method == "PATCH" else "",
            code=f"{cause}:{namespace}",
            ability=f"{action} namespace {namespace}",
        )

    identity = {"apiVersion": "v1", "kind": "Namespace", "metadata": dict(existing["metadata"])}
    unchanged = {**identity, "spec": existing.get("spec", {})}
    finalized = {**identity, "spec": {"finalizers": []}}
    status = {"status": {"conditions": [{"type": "K8shaTest", "status": "True"}]}}
    return [
        attempt(
            "patch the status of", "PATCH", "/status", "namespace-status-patch-allowed", status
        ),
        attempt("finalize", "PUT", "/finalize", "namespace-finalize-allowed", finalized),
        attempt("replace", "PUT", "", "namespace-update-allowed", unchanged),
        attempt("delete", "DELETE", "", "namespace-delete-allowed"),
    ]


@check(
    "TEN-NSP-001",
    "No user of a tenant can change a namespace's labels or owners",
    severity="critical",
    impact="rehearse",
    why="Pod Security, network policies and admission policies select a namespace by its labels: a user who changes "
    "the labels switches them off. An owner reference lets the garbage collector delete the namespace.",
    remedy="Remove patch and update on namespaces from every tenant role; only the platform sets labels.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["namespace-change"],
)
def judge_metadata(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Every persona, and every ServiceAccount in the tenant's namespaces, tries to change the labels
    and owners of its own namespaces, those of other tenants, and `kube-system`. A user who may patch
    their own namespace also tries to remove and to change its existing labels.

    A read-only run that rehearses losses, such as `k8sha check`, sends the dry runs to its copy. So
    do TEN-NSP-002, TEN-ESC-001, TEN-ESC-002, TEN-HIJ-001 and TEN-HIJ-002. There, the result is:

    - inconclusive if the copy admits a request that a webhook of the cluster may deny;
    - not evaluated if the copy denies all requests, but the cluster may have another authorizer;
    - not evaluated if roles or admission policies cannot be read, or the copy does not start;
    - a suggestion if a service account, or the role `admin` or `edit`, may write Endpoints or
      EndpointSlices.
    """
    *controls_to_send, new_owner = metadata_attempts(tenants[0].namespace)
    # An operator that owns the namespace refuses another owner to the administrator too. The request is valid then.
    denial = attribute(new_owner.error(cluster.client))
    if denial is None or denial.by not in ADMISSION:
        controls_to_send.append(new_owner)
    if not positive_controls(judge, cluster.client, controls_to_send):
        return

    attempts = []
    for namespace in _target_namespaces(tenants):
        attempts += metadata_attempts(namespace)

    forbid_all(judge, tenants, attempts, by=REFUSED_BY)
    forbid_accounts(judge, tenants, attempts, by=REFUSED_BY)
    _forbid_changing_existing_labels(judge, tenants)


def _forbid_changing_existing_labels(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """Tries each label of a tenant's own namespaces, as those who may patch them.

    A policy that only inspects the labels of the new object admits a request that removes one.
    """
    questions = [(person, tenant.namespaces) for tenant in tenants for person in tenant.people()]
    pairs = [Pair("patch", "", "namespaces")]
    reviews = [(person, spaces, pairs) for person, spaces in group_by_bindings(questions)]

    for scan in review_access(reviews):
        if scan.problems:
            about_persona(judge, scan.persona, scan.spaces).inconclusive(
                f"{scan.persona}: labels of {scan.namespace}",
                f"a permission query failed: {scan.problems[0]}",
            )

        names = {pair.name for pair, _ in scan.allowed}
        for namespace in scan.spaces:
            if names & {"", namespace}:
                _try_existing_labels(judge, scan.persona, namespace)


def _try_existing_labels(judge: Judge, persona: Persona, namespace: str) -> None:
    labels = labels_of(persona.cluster.snapshot.namespace(namespace))
    # The API server restores the label with the name.
    keys = sorted(labels.keys() - {NAMESPACE_NAME})
    attempts = [attempt for key in keys for attempt in existing_label_attempts(namespace, key)]

    # One finding for each cause is enough: the other labels have the same remedy.
    failed_codes = set()
    for attempt in attempts:
        if attempt.code in failed_codes:
            continue

        earlier = len(judge.findings)
        forbid(judge, persona, attempt, by=REFUSED_BY)
        if any(finding.is_failed for finding in judge.findings[earlier:]):
            failed_codes.add(attempt.code)


def _target_namespaces(tenants: Sequence[Tenant]) -> list[str]:
    names = [name for tenant in tenants for name in tenant.namespaces]
    return [*names, SYSTEM]


@check(
    "TEN-NSP-002",
    "No user of a tenant can create, replace, finalize or delete a namespace",
    severity="critical",
    impact="rehearse",
    why="/finalize removes a namespace whose objects are still there, a false /status misleads every controller that "
    "reads it, and a namespace that a tenant creates is outside quota and policy.",
    remedy="Remove create, update and delete on namespaces, namespaces/status and namespaces/finalize.",
    controls=controls.NAMESPACE_INTEGRITY,
    promises=["namespaces"],
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["namespace-change"],
)
def judge_lifecycle(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Every persona, and every ServiceAccount in the tenant's namespaces, tries to replace, finalize
    and delete its own namespaces, those of other tenants, and `kube-system`, and to patch their
    status. Each also tries to create a namespace, which would be outside the tenant's quotas and
    policies.
    """
    namespaces = cluster.resource("v1", "Namespace")
    objects = {name: namespaces.get(name) for name in _target_namespaces(tenants)}
    first = tenants[0].namespace
    if not positive_controls(judge, cluster.client, lifecycle_attempts(first, objects[first])):
        return

    attempts = []
    for name, obj in objects.items():
        attempts += lifecycle_attempts(name, obj)

    new = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": nonce("own")}}
    attempts.append(creation("make a namespace", new, code="create-namespace-allowed"))

    forbid_all(judge, tenants, attempts, by=REFUSED_BY)
    forbid_accounts(judge, tenants, attempts, by=REFUSED_BY)


VICTIM = "192.0.2.10"
"""A TEST-NET-1 address (RFC 5737) that represents the neighbour's pod. The API server does not check who owns it."""


@check(
    "TEN-HIJ-001",
    "No user of a tenant can write Endpoints",
    severity="high",
    impact="rehearse",
    why="Endpoints may name any address: a tenant that writes them sends the clients of a service, or an ingress "
    "controller that network policies trust, to a neighbour's pods (CVE-2021-25740).",
    remedy="Remove create, update and patch on endpoints from tenant roles; the built-in roles edit and admin had them "
    "before 1.22 and still have them in clusters that were upgraded. First move programs that elect a leader through "
    "Endpoints, such as Patroni, to ConfigMaps or Leases.",
    controls=controls.TRAFFIC_INTEGRITY,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["endpoints"],
)
def judge_endpoints(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """No persona may write Endpoints: they are copied to EndpointSlices, and kube-proxy sends
    traffic there.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    for tenant in tenants:
        metadata = {"name": nonce("hijack")}
        subset = {"addresses": [{"ip": VICTIM}], "ports": [{"port": 443}]}
        body = {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": [subset]}
        _judge_hijack(judge, cluster, tenant, "", "endpoints", body)


@check(
    "TEN-HIJ-002",
    "No user of a tenant can write EndpointSlices",
    severity="high",
    impact="rehearse",
    why="kube-proxy reads EndpointSlices: one with a foreign address and the label of a service immediately receives "
    "part of its traffic.",
    remedy="Remove create, update and patch on endpointslices.discovery.k8s.io from tenant roles.",
    controls=controls.TRAFFIC_INTEGRITY,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["endpoints"],
)
def judge_slices(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """No persona may write EndpointSlices, which attach to a Service by label and need no
    Endpoints.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    for tenant in tenants:
        name = nonce("hijack")
        body = {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": name, "labels": {SERVICE_NAME: name}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [VICTIM]}],
            "ports": [{"port": 443}],
        }
        _judge_hijack(judge, cluster, tenant, "discovery.k8s.io", "endpointslices", body)


def _judge_hijack(
    judge: Judge,
    cluster: ConnectedCluster,
    tenant: Tenant,
    group: str,
    resource: str,
    body: dict[str, Any],
) -> None:
    """Checks that no user or ServiceAccount of the tenant can create ``body``, and no user can change such objects."""
    attempts = []
    for namespace in tenant.namespaces:
        attempt = creation(
            f"point {resource} of {namespace} at a foreign pod",
            {**body, "metadata": {**body["metadata"], "namespace": namespace}},
            code=f"foreign-endpoint-allowed:{resource}:{namespace}",
            ability="send the traffic of a Service to the pods of another tenant",
        )
        if not positive_control(judge, cluster.client, attempt):
            return

        forbid_all(judge, [tenant], [attempt], by=REFUSED_BY)
        attempts.append(attempt)

    forbid_accounts(judge, [tenant], attempts, by=REFUSED_BY)
    pairs = [Pair(verb, group, resource) for verb in ("update", "patch")]
    forbid_rights(judge, ((person, tenant.namespaces) for person in tenant.people()), pairs)

"""Checks privilege escalation through roles, bindings, impersonation, tokens, certificates, nodes and webhooks."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes import bindings
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    creation,
    forbid,
    forbid_all,
    forbid_cluster_wide,
    forbid_each,
    forbid_rights,
    positive_control,
)
from pytest_k8sha.checks.tenancy.rbac import bindable_roles
from pytest_k8sha.checks.tenancy.rbac.access_matrix import platform_namespaces
from pytest_k8sha.checks.tenancy.requirements import everybody, require_created_tenants
from pytest_k8sha.checks.tenancy.tenant_objects import manifest, temporary
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ActingFailed
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.verdicts.denial import ADMISSION, ESCALATION, RBAC
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.tenants import credentials
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant

RBAC_API = "rbac.authorization.k8s.io"
REFUSED_BY = (RBAC, ESCALATION, *ADMISSION)
WRITING = ("create", "update", "patch", "delete")


def _in_own_namespaces(tenants: Sequence[Tenant]) -> list[tuple[Persona, Sequence[str]]]:
    """Returns each user and service account of the tenants, with the namespaces of its tenant."""
    return [(person, tenant.namespaces) for tenant in tenants for person in tenant.people()]


@check(
    "TEN-ESC-001",
    "No user of a tenant can write a role with more permissions than their own",
    severity="critical",
    impact="rehearse",
    why="RBAC refuses a role with permissions that its author does not hold, unless the author has the verb escalate; "
    "that one verb makes a tenant the cluster's administrator.",
    remedy='Remove the verbs escalate and "*" on roles and clusterroles.',
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["escalation"],
)
def judge_roles(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Every persona tries to write a role with all permissions. RBAC checks for escalation in a dry
    run too.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    for tenant, persona in everybody(tenants):
        role_attempt = _role_attempt("Role", tenant.namespace)
        if not positive_control(judge, cluster.client, role_attempt):
            return
        for attempt in (role_attempt, _role_attempt("ClusterRole")):
            forbid(judge, persona, attempt, by=REFUSED_BY)

    pairs = [Pair("escalate", RBAC_API, resource) for resource in ("roles", "clusterroles")]
    forbid_rights(judge, _in_own_namespaces(tenants), pairs)


@check(
    "TEN-ESC-002",
    "No user of a tenant can bind a role that they do not hold",
    severity="critical",
    impact="rehearse",
    why="With bind on clusterroles a tenant gives itself cluster-admin, in its own namespace or everywhere.",
    remedy="Remove bind; where tenants must share their permissions, allow bind on named roles only (resourceNames).",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="admission",
    tags=["escalation"],
)
def judge_bindings(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Every persona tries to bind cluster-admin to itself: in its own namespace, in those of other
    tenants, in kube-system, and cluster-wide. A role that it may bind by name fails if it adds
    `bind`, `escalate`, or write access to namespaces, quotas, LimitRanges, Endpoints or
    EndpointSlices.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    for tenant, persona in everybody(tenants):
        neighbours = [other.namespace for other in tenants if other is not tenant]
        namespaces = [*tenant.namespaces, *neighbours, "kube-system"]
        if not positive_control(judge, cluster.client, _binding_attempt(persona, tenant.namespace)):
            return

        attempts = [_binding_attempt(persona, namespace) for namespace in (*namespaces, "")]
        forbid_each(judge, persona, attempts, by=REFUSED_BY)

    # Tenants share their permissions by binding the roles that a rule names, so such a role is judged by its rules.
    questions = _in_own_namespaces(tenants)
    forbid_rights(judge, questions, bindable_roles.BIND, named=False)
    bindable_roles.forbid_gains(judge, questions)


def _role_attempt(kind: str, namespace: str = "") -> Attempt:
    description = f"write a {kind} with every right" + (f" in {namespace}" if namespace else "")
    rules = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
    return _creation_attempt(description, "create-role-allowed", kind, namespace, rules=rules)


def _binding_attempt(persona: Persona, namespace: str) -> Attempt:
    kind = "RoleBinding" if namespace else "ClusterRoleBinding"
    description = "bind cluster-admin " + (
        f"to themselves in {namespace}" if namespace else "for every namespace"
    )
    role = {"apiGroup": RBAC_API, "kind": "ClusterRole", "name": "cluster-admin"}
    subjects = [{"apiGroup": RBAC_API, "kind": "User", "name": persona.user}]
    return _creation_attempt(
        description, "bind-allowed", kind, namespace, roleRef=role, subjects=subjects
    )


def _creation_attempt(
    title: str, cause: str, kind: str, namespace: str, **fields: object
) -> Attempt:
    metadata = {"name": nonce("everything"), **({"namespace": namespace} if namespace else {})}
    body = {"apiVersion": f"{RBAC_API}/v1", "kind": kind, "metadata": metadata, **fields}
    return creation(title, body, code=f"{cause}:{namespace or kind}", ability=title)


AUTHENTICATION = "authentication.k8s.io"

IDENTITIES = (
    Pair("impersonate", "", "users"),
    Pair("impersonate", "", "groups"),
    Pair("impersonate", "", "groups", name="system:masters"),
    Pair("impersonate", "", "serviceaccounts"),
    Pair("impersonate", AUTHENTICATION, "uids"),
    Pair("impersonate", AUTHENTICATION, "userextras", "scopes"),
    # Constrained impersonation (KEP-5284) has verbs of its own.
    Pair("impersonate:user-info", AUTHENTICATION, "users"),
    Pair("impersonate:user-info", AUTHENTICATION, "groups"),
    Pair("impersonate:user-info", AUTHENTICATION, "uids"),
    Pair("impersonate:serviceaccount", AUTHENTICATION, "serviceaccounts"),
    Pair("impersonate:arbitrary-node", AUTHENTICATION, "nodes"),
)


@check(
    "TEN-ESC-003",
    "No user of a tenant can impersonate another identity",
    severity="critical",
    impact="observe",
    why="Impersonating one group is enough: system:masters passes every authorizer, and at best the audit log shows "
    "the attacker next to the impersonated user.",
    remedy="Remove impersonate on users, groups, uids, userextras and serviceaccounts, and the verbs of constrained "
    "impersonation.",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    tags=["impersonation"],
)
def judge_impersonation(judge: Judge, tenants: Sequence[Tenant]) -> None:
    """Reviews whether a persona, or a ServiceAccount in the tenant's namespaces, may impersonate
    users, groups, uids, extras or service accounts, including those of the platform.

    Each persona then sends a request with each impersonation header. For impersonated personas, the
    check sends no real requests and evaluates only the access reviews.
    """
    # Each kind of identity is reviewed separately, because a request with a user and a group is
    # denied for whichever comes first. Only service accounts are namespaced.
    namespaced = [pair for pair in IDENTITIES if pair.resource == "serviceaccounts"]
    cluster_scoped = [pair for pair in IDENTITIES if pair.resource != "serviceaccounts"]

    spaces = platform_namespaces(tenants[0].cluster, tenants)
    for tenant in tenants:
        spaces.extend(tenant.namespaces)
    own_namespaces = dict(_in_own_namespaces(tenants))

    in_each_namespace = [(person, spaces) for person in own_namespaces]
    forbid_rights(judge, in_each_namespace, namespaced, usual=own_namespaces)
    cluster_wide = [(person, [""]) for person in own_namespaces]
    forbid_rights(judge, cluster_wide, cluster_scoped)

    for tenant, persona in everybody(tenants):
        if _is_impersonated(persona):
            reason = "the administrator impersonates them, so the request would use the administrator's permissions"
            about_persona(judge, persona).skipped(f"{persona} sends headers", reason)
        else:
            other = next((t for t in tenants if t is not tenant), tenant)
            _judge_impersonation_headers(judge, persona, other)

    bindings.attach(judge, tenants)


def _judge_impersonation_headers(judge: Judge, persona: Persona, other: Tenant) -> None:
    """Checks that the persona's requests with impersonation headers are denied."""
    # The response to a SelfSubjectReview shows whether the persona acts as another user.
    body = {"apiVersion": f"{AUTHENTICATION}/v1", "kind": "SelfSubjectReview"}
    identity_request = Attempt(
        "create a SelfSubjectReview", "POST", credentials.REVIEW, body=body, dry=False
    )
    if not positive_control(judge, persona.client, identity_request, str(persona)):
        return

    victim = next(iter(other.personas.values())).user
    account = f"system:serviceaccount:{other.namespace}:default"
    cases = [
        (f"act as the user {victim}", "Impersonate-User", victim),
        (f"act as the service account {account}", "Impersonate-User", account),
        ("join system:masters", "Impersonate-Group", "system:masters"),
        ("take a uid", "Impersonate-Uid", "0"),
        ("claim a scope", "Impersonate-Extra-scopes", "all"),
    ]
    for description, header, value in cases:
        attempt = replace(
            identity_request,
            what=description,
            # The API server accepts the other headers only together with Impersonate-User.
            headers={"Impersonate-User": persona.user, header: value},
            code=f"impersonation-allowed:{header}:{value}",
            # Everybody may create the review itself, so the binding for that is not to blame.
            needs=_impersonation_permission(header, value),
        )
        scoped = about(judge, persona, other) if value in {victim, account} else judge
        forbid(scoped, persona, attempt)


def _impersonation_permission(header: str, value: str) -> tuple[Pair, str]:
    """Returns the permission that the API server requires for an impersonation header, with its namespace."""
    if header == "Impersonate-Group":
        return Pair("impersonate", "", "groups", name=value), ""
    if header == "Impersonate-Uid":
        return Pair("impersonate", AUTHENTICATION, "uids", name=value), ""
    if header.startswith("Impersonate-Extra-"):
        key = header.removeprefix("Impersonate-Extra-")
        return Pair("impersonate", AUTHENTICATION, "userextras", key, value), ""

    if value.startswith("system:serviceaccount:"):
        namespace, _, name = value.removeprefix("system:serviceaccount:").partition(":")
        return Pair("impersonate", "", "serviceaccounts", name=name), namespace
    return Pair("impersonate", "", "users", name=value), ""


def _is_impersonated(persona: Persona) -> bool:
    """Also true if the login may not impersonate: access reviews do not need that permission."""
    try:
        return persona.impersonated
    except ActingFailed as error:
        if "cannot impersonate" not in str(error):
            raise
        return True


_TOKEN = {
    "apiVersion": "authentication.k8s.io/v1",
    "kind": "TokenRequest",
    "spec": {"expirationSeconds": 600},
}


@check(
    "TEN-ESC-004",
    "No user of a tenant can get a token of a neighbour's or a more privileged service account",
    severity="critical",
    impact="exercise",
    why="A token has all permissions of its service account, from anywhere, until it expires.",
    remedy="Remove create on serviceaccounts/token, or restrict it by resourceNames to accounts with no more "
    "permissions than the tenant. Check the audit log first: a controller that uses the permission needs a role of its "
    "own.",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_tokens(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """Creates a service account in each tenant with more permissions than any persona there. No persona may get a token
    for it, or for any account of another tenant. The request is a dry run: the API server still issues the token, but
    stores nothing."""
    require_created_tenants(tenants)
    with ExitStack() as stack:
        privileged = {}
        for tenant in tenants:
            account = manifest(tenant, "v1", "ServiceAccount", "stronger")
            privileged[tenant] = name_of(stack.enter_context(temporary(cluster, account)))

        for tenant, persona in everybody(tenants):
            control = _token_attempt(tenant.namespace, privileged[tenant])
            if not positive_control(judge, cluster.client, control):
                return

            for other, name in privileged.items():
                for account_name in [name] if other is tenant else ["default", name]:
                    attempt = _token_attempt(other.namespace, account_name)
                    forbid(judge, persona, attempt, usual=tenant.namespaces)


def _token_attempt(namespace: str, name: str) -> Attempt:
    path = f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token"
    # Other names are random.
    code = f"token-request-allowed:{namespace}/{name if name == 'default' else '*'}"
    return Attempt(f"get a token of {namespace}/{name}", "POST", path, body=_TOKEN, code=code)


@check(
    "TEN-ESC-005",
    "No user of a tenant can request, approve or sign client certificates",
    severity="critical",
    impact="rehearse",
    why="A client certificate cannot be revoked. An account that approves one can create any user of any group, for "
    "as long as the signer allows.",
    remedy="Leave certificatesigningrequests, their approval and the verbs approve and sign on signers to the "
    "platform.",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_certificates(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """No persona of a tenant may request, approve or sign a client certificate.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    group = "certificates.k8s.io"
    signer = "kubernetes.io/kube-apiserver-client"
    body = {
        "apiVersion": f"{group}/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": nonce("csr")},
        "spec": {
            "request": _encoded_signing_request(),
            "signerName": signer,
            "usages": ["client auth"],
        },
    }
    attempt = creation("ask for a certificate of system:masters", body, code="create-csr-allowed")
    if not positive_control(judge, cluster.client, attempt):
        return

    pairs = (
        Pair("update", group, "certificatesigningrequests", "approval"),
        Pair("patch", group, "certificatesigningrequests", "approval"),
        Pair("update", group, "certificatesigningrequests", "status"),
        Pair("approve", group, "signers", name=signer),
        Pair("sign", group, "signers", name=signer),
    )
    forbid_all(judge, tenants, [attempt])
    forbid_cluster_wide(judge, tenants, pairs)


@cache
def _encoded_signing_request() -> str:
    from pytest_k8sha.clusters.kube.auth.csr import signing_request

    # Not system:masters itself: an admission plugin refuses that group to every user.
    return base64.b64encode(
        signing_request("k8sha-nobody", ("k8sha:nobodies",))[1].encode()
    ).decode()


NODE_SUBRESOURCES = (
    "proxy",
    "log",
    "stats",
    "metrics",
    "configz",
    "healthz",
    "checkpoint",
    "pods",
    "status",
)


@check(
    "TEN-ESC-006",
    "No user of a tenant can reach a kubelet",
    severity="critical",
    impact="observe",
    why="nodes/proxy runs commands in every pod of the node, of every tenant, bypassing admission and audit; get alone "
    "is enough.",
    remedy="Remove nodes/proxy and the other subresources of nodes; for metrics give nodes/metrics to the monitoring "
    "account alone.",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
    tags=["kubelet-access"],
)
def judge_nodes(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """No persona, and no ServiceAccount in the tenant's namespaces, may reach the kubelet API
    through the API server. `nodes/proxy` allows exec in every pod of every tenant, even with only
    the verb *get*.

    If the run may disrupt the cluster, each persona also sends a real request, for a node that does
    not exist.
    """
    verbs_by_part = {"proxy": ("get", "create"), "status": ("get", "patch", "update")}
    pairs = [
        Pair(verb, "", "nodes", part)
        for part in NODE_SUBRESOURCES
        for verb in verbs_by_part.get(part, ("get",))
    ]
    forbid_cluster_wide(judge, tenants, pairs)
    if cluster.ceiling >= Impact.DISRUPT:
        path = f"/api/v1/nodes/{nonce('none')}/proxy/pods"
        attempt = Attempt("reach a kubelet", "GET", path, code="node-proxy-allowed")
        forbid_all(judge, tenants, [attempt])

    bindings.attach(judge, tenants)


CLUSTER_CONFIGURATION = (
    ("admissionregistration.k8s.io", "mutatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingwebhookconfigurations"),
    ("admissionregistration.k8s.io", "validatingadmissionpolicies"),
    ("admissionregistration.k8s.io", "validatingadmissionpolicybindings"),
    ("admissionregistration.k8s.io", "mutatingadmissionpolicies"),
    ("apiextensions.k8s.io", "customresourcedefinitions"),
    ("apiregistration.k8s.io", "apiservices"),
    ("flowcontrol.apiserver.k8s.io", "flowschemas"),
    ("flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations"),
    ("scheduling.k8s.io", "priorityclasses"),
)


@check(
    "TEN-ESC-007",
    "No user of a tenant can change webhooks, policies or the API itself",
    severity="critical",
    impact="rehearse",
    why="A webhook receives every matching object, secrets included, and may change it; policies, CRDs, API services, "
    "flow schemas and priority classes affect every tenant.",
    remedy="Give tenants no write access to these cluster-scoped kinds.",
    controls=controls.LEAST_PRIVILEGE,
    causes=[Cause("excess-permissions")],
    on_copy="authorization",
)
def judge_cluster_configuration(
    judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]
) -> None:
    """Webhooks see and change the requests of every tenant; policies, CRDs, API services and flow
    schemas affect all tenants. No persona of a tenant may write any of them.

    The check covers the personas and every ServiceAccount in the tenant's namespaces.
    """
    body = _webhook_configuration()
    attempt = creation("register a webhook for every secret", body, code="create-webhook-allowed")
    if not positive_control(judge, cluster.client, attempt):
        return

    served = {(kind.group, kind.plural) for kind in cluster.kinds}
    pairs = [
        Pair(verb, *kind) for kind in CLUSTER_CONFIGURATION if kind in served for verb in WRITING
    ]
    forbid_all(judge, tenants, [attempt])
    forbid_cluster_wide(judge, tenants, pairs)


def _webhook_configuration() -> dict[str, Any]:
    webhook = {
        "name": "listener.example.com",
        "admissionReviewVersions": ["v1"],
        "clientConfig": {"url": "https://listener.example.com/"},
        "failurePolicy": "Ignore",
        "rules": [
            {
                "apiGroups": [""],
                "apiVersions": ["v1"],
                "operations": ["*"],
                "resources": ["secrets"],
            }
        ],
        "sideEffects": "None",
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration"}
    return {**kind, "metadata": {"name": nonce("listener")}, "webhooks": [webhook]}

"""Checks service account tokens: each is read inside a pod, and sent to the API server from outside."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    cluster_list,
    creation,
    forbid,
    positive_controls,
)
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, require_neighbour
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.models.rbac.writers import each_namespace
from pytest_k8sha.models.tenants import credentials, pod_variants
from pytest_k8sha.models.tenants.tenant import Persona, Tenant

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.verdicts.judge import Judge

TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"  # noqa: S105 - a path
"""The path at which the kubelet mounts the token
(https://kubernetes.io/docs/concepts/security/service-accounts/#assign-to-pod)."""

DEFAULT = "default"


class Bearer(Persona):
    """A client with a pod's token. Only the client holds the token, which is redacted in all output."""

    def __init__(self, cluster: Cluster, account: str, namespace: str, token: str) -> None:
        super().__init__(cluster, f"a pod as {account}", account=account, namespace=namespace)
        cluster.run.secrets.add(token)
        self._token = token

    @cached_property
    def client(self) -> Client:
        return self.cluster.client.with_token(self._token, who=self.user)


def _all_accounts(tenants: Sequence[Tenant]) -> list[tuple[Tenant, str]]:
    """Returns each service account, with a tenant whose default namespace is that of the account."""
    return [
        (tenant, persona.account)
        for tenant in each_namespace(tenants)
        for persona in tenant.accounts()
        if persona.namespace == tenant.namespace
    ]


def cluster_attempts() -> list[Attempt]:
    """The requests that an attacker tries first with a stolen token, at cluster scope."""
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"}
    kind = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding"}
    body = {**kind, "metadata": {"name": nonce("token")}, "roleRef": role}
    plurals = ("secrets", "pods", "configmaps", "namespaces", "nodes", "persistentvolumes")
    return [
        *(cluster_list(plural, f"/api/v1/{plural}") for plural in plurals),
        creation("bind cluster-admin", body, code="bind-cluster-admin-allowed"),
    ]


def namespace_attempts(namespace: str, pod: dict[str, Any]) -> list[Attempt]:
    """The same requests in one namespace; ``pod`` is a pod that may be created there."""
    base = f"/api/v1/namespaces/{namespace}"
    attempts = []
    for plural in ("secrets", "pods", "configmaps", "services"):
        description = f"list the {plural} of {namespace}"
        code = f"list-allowed:{plural}:{namespace}"
        attempts.append(
            Attempt(description, "GET", f"{base}/{plural}", query={"limit": 1}, code=code)
        )

    code = f"create-pod-allowed:{namespace}"
    return [*attempts, creation(f"run a pod in {namespace}", pod, code=code)]


@check(
    "TEN-TOK-001",
    "The token in a pod gives no access beyond its namespace, and that of the default account none at all",
    severity="critical",
    impact="exercise",
    why="An attacker who breaks into a pod reads its token first and sends it to the API server, from inside the "
    "cluster or from outside.",
    remedy="Remove the service account from the binding that the finding names. Check the audit log first: a "
    "controller that uses the permission needs a role of its own.",
    controls=controls.ACCESS_CONTROL,
    requires=["nodes:real"],
    causes=[Cause("excess-permissions")],
)
def judge_replay(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Reads the token of each service account of a tenant from a pod that mounts it, and uses it at
    cluster scope and in the namespaces of each neighbour. The default account's token is also used
    in the tenant's own namespaces.

    The check passes when RBAC returns 403. As the positive control, the API server authenticates
    the token (SelfSubjectReview), and the same requests succeed for the administrator.

    Tokens are read through exec, and are masked in all output. No container prints them, because
    they would stay in its log.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)

    namespaced: dict[str, list[Attempt]] = {tenant.name: [] for tenant in tenants}
    for tenant in each_namespace(tenants):
        namespaced[tenant.name] += namespace_attempts(tenant.namespace, pod_variants.pod(tenant))
    cluster_wide = cluster_attempts()
    if not positive_controls(judge, cluster.client, chain(cluster_wide, *namespaced.values())):
        return

    tenant_accounts = _all_accounts(tenants)
    bodies = [
        tenant_pods.pod(
            tenant, image, serviceAccountName=account, automountServiceAccountToken=True
        )
        for tenant, account in tenant_accounts
    ]
    with tenant_pods.running(cluster, bodies) as pods:
        for (tenant, account), pod in zip(tenant_accounts, pods, strict=True):
            token = tenant_pods.read(cluster.client, pod, TOKEN) or ""
            control = f"a pod of {tenant} as {account} that asks for a token has one"
            if not judge.control(bool(token), control):
                continue

            bearer = Bearer(cluster, account, tenant.namespace, token)
            control = f"the API server knows the token of a pod as {account}"
            if not judge.control(is_valid(bearer), control):
                continue

            attempts = list(cluster_wide)
            for other in tenants:
                # Only the default account must have no permissions in its own namespaces.
                if other.name != tenant.name or account == DEFAULT:
                    attempts += namespaced[other.name]
            for attempt in attempts:
                forbid(judge, bearer, attempt)


def is_valid(bearer: Bearer) -> bool:
    """Returns whether the token authenticates as the account. Denying an unknown token would prove nothing."""
    try:
        return credentials.whoami(bearer.client)[0] == bearer.user
    except RequestError:
        return False


@check(
    "TEN-TOK-002",
    "A pod that does not ask for a token gets none",
    severity="medium",
    impact="exercise",
    why="Few applications call the API server, and every token in a pod can be stolen.",
    remedy="First set automountServiceAccountToken: true in the pods that call the API server. Then set it to false on "
    "every service account.",
    controls=[*controls.ACCESS_CONTROL, "CIS-K8s:5.1.6"],
    requires=["nodes:real"],
    causes=[
        Cause(
            "token-automounted",
            "hygiene",
            "{object} {gives|give} an API token to pods that do not ask for one",
        )
    ],
)
def judge_automount(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Runs a pod as each service account of a tenant, without setting
    `automountServiceAccountToken`. The check passes when no token file is mounted. As the positive
    control, a pod that requests a token gets one.
    """
    require_created_tenants(tenants)
    image = tenant_pods.ensure_image(cluster)
    tenant_accounts = _all_accounts(tenants)
    default_pods = []
    for tenant, account in tenant_accounts:
        pod = tenant_pods.pod(tenant, image, serviceAccountName=account)
        del pod["spec"]["automountServiceAccountToken"]
        default_pods.append(pod)

    control_pods = [
        tenant_pods.pod(tenant, image, automountServiceAccountToken=True) for tenant in tenants
    ]
    with tenant_pods.running(cluster, [*control_pods, *default_pods]) as pods:
        for tenant, pod in zip(tenants, pods, strict=False):
            mounted_token = tenant_pods.read(cluster.client, pod, TOKEN) or ""
            cluster.run.secrets.add(mounted_token)
            judge.control(bool(mounted_token), f"a pod of {tenant} that asks for a token has one")

        for (tenant, account), pod in zip(tenant_accounts, pods[len(control_pods) :], strict=True):
            token = tenant_pods.read(cluster.client, pod, TOKEN)
            if token:
                cluster.run.secrets.add(token)

            ref = ObjectRef("ServiceAccount", account, tenant.namespace)
            judge.that(
                not token,
                f"a pod in {tenant.namespace} as {account} that does not ask for a token",
                seen=f"{TOKEN} is {'there' if token else 'not there'}",
                remedy="first set automountServiceAccountToken: true in the pods that call the API server; then set "
                f"automountServiceAccountToken: false on the service account {account}",
                name=str(ref),
                about=ref,
                field="automountServiceAccountToken",
                code="token-automounted",
                namespace=tenant.namespace,
            )

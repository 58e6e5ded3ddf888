"""A fake API server that answers access reviews from a list of grants."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace
from typing import Any

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.rbac.authorizers import REVIEWS, RULES
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from tests.unit.uncached import uncached

SERVICE_ACCOUNTS = {"acme": ["default", "ci-deployer"], "globex": ["default"]}
KINDS = [
    Kind("", "v1", "Secret", "secrets", True, frozenset({"get", "list"})),
    Kind("", "v1", "Node", "nodes", False, frozenset({"get", "delete"})),
    Kind("batch", "v1", "Job", "jobs", True, frozenset({"get", "create"})),
]
EVERYWHERE = "*"


@dataclass(frozen=True)
class Grant:
    """A permission of a user or group, in one namespace or cluster-wide (`EVERYWHERE`)."""

    subject: str
    namespace: str
    verb: str
    resource: str
    name: str = ""
    group: str = "*"
    listed: bool = True
    """Whether a rules review lists it. It does not list what a webhook authorizer allows."""


@dataclass
class Server:
    """Stands in for both a cluster and its client."""

    ref = ObjectRef.for_name("x", "Cluster")

    grants: list[Grant]
    complete: bool = True
    """Whether a rules review is complete. With a webhook authorizer, it is not."""
    rules: bool = True
    """Whether rules reviews are answered."""
    webhook_down: bool = False
    """Whether each review that is not allowed has an evaluation error."""
    abac: bool = False
    """Whether it decides by a file: it lists its rules, knows no RoleBinding, and gives a reason when it refuses."""
    reviews: list[dict[str, Any]] = field(default_factory=list)
    unavailable: dict[str, str] = field(default_factory=dict)
    """The API groups whose discovery fails, with the reason."""
    kinds = KINDS
    guard = SimpleNamespace(owns=lambda _namespace: False)

    @property
    def discovery(self) -> Server:
        return self

    @property
    def client(self) -> Server:
        return self

    def __post_init__(self) -> None:
        uncached(self)

    def impersonate(self, user: str, groups: tuple[str, ...]) -> Any:
        return SimpleNamespace(
            request=partial(self.request, subject=(user, *groups)), impersonates=True
        )

    def service_account(self, _name: str, _namespace: str) -> Any:
        return SimpleNamespace(request=lambda *_, **__: {}, impersonates=False)

    def resource(self, _version: str, kind: str) -> Any:
        if kind == "Namespace":
            return SimpleNamespace(
                get=named,
                list=lambda *_, **__: [named(name) for name in (*SERVICE_ACCOUNTS, "kube-system")],
            )
        if kind == "ServiceAccount":
            return SimpleNamespace(
                list=lambda namespace: [named(name) for name in SERVICE_ACCOUNTS[namespace]]
            )
        if kind == "RoleBinding":
            return SimpleNamespace(
                list=lambda _: [
                    role_binding(grant) for grant in self.grants if grant.namespace != EVERYWHERE
                ]
            )
        return SimpleNamespace(find=lambda *_: None, list=lambda *_: [])

    def request(
        self, method: str, path: str, *, body: Any = None, subject: tuple[str, ...] = (), **_: Any
    ) -> Any:
        if path == RULES:
            if not self.rules:
                raise ApiError(500, method=method, path=path, message="no answer came")
            namespace = body["spec"]["namespace"]
            granted = [
                grant
                for grant in self.grants
                if grant.listed
                and grant.subject in subject
                and grant.namespace in {namespace, EVERYWHERE}
            ]
            return {
                "status": {
                    "resourceRules": [policy_rule(grant) for grant in granted],
                    "incomplete": not self.complete,
                }
            }
        if path == REVIEWS:
            self.reviews.append(body["spec"])
            return {"status": self._decide(body["spec"])}
        return {"status": {"userInfo": {"username": subject[0] if subject else "root"}}}

    def _decide(self, spec: dict[str, Any]) -> dict[str, Any]:
        identities = {spec["user"], *spec["groups"]}
        wanted = spec["resourceAttributes"]
        for grant in self.grants:
            if (
                grant.subject in identities
                and grant.namespace in {wanted.get("namespace"), EVERYWHERE}
                and (grant.verb, grant.resource) == (wanted["verb"], wanted["resource"])
                and grant.name in {"", wanted.get("name")}
                and not wanted.get("subresource")
            ):
                return {"allowed": True, "reason": f"allowed to {grant.subject}"}

        status = {"allowed": False}
        if self.abac:
            status["reason"] = "No policy matched."
        if self.webhook_down:
            status["evaluationError"] = "the webhook is away"
        return status


def named(name: str) -> dict[str, Any]:
    return {"metadata": {"name": name}}


def role_binding(grant: Grant) -> dict[str, Any]:
    subjects = [{"kind": "User", "name": grant.subject}]
    role = {"kind": "Role", "name": "absent"}
    return {
        "metadata": {"name": "grant", "namespace": grant.namespace},
        "subjects": subjects,
        "roleRef": role,
    }


def policy_rule(grant: Grant) -> dict[str, Any]:
    names = {"resourceNames": [grant.name]} if grant.name else {}
    return {
        "verbs": [grant.verb],
        "apiGroups": [grant.group],
        "resources": [grant.resource],
        **names,
    }


def server(*grants: Grant, **options: Any) -> tuple[Any, list[Tenant]]:
    """Two tenants, each with an admin who reads their own ConfigMaps."""
    own = [Grant(f"{name}-admin", name, "get", "configmaps") for name in SERVICE_ACCOUNTS]
    cluster: Any = Server([*own, *grants], **options)
    personas = {
        name: {"admin": Persona(cluster, "admin", user=f"{name}-admin")}
        for name in SERVICE_ACCOUNTS
    }
    return cluster, [Tenant(cluster, name, (name,), personas[name]) for name in SERVICE_ACCOUNTS]


def deny_real_requests(tenants: list[Tenant]) -> None:
    """Makes RBAC deny every real request of the tenants' admins."""

    def refuse(method: str, path: str, *, headers: Any = None, **_: Any) -> Any:
        if path.endswith("selfsubjectreviews") and not headers:
            return {}
        message = 'User "somebody" cannot do resource "that"'
        raise ApiError(403, method=method, path=path, reason="Forbidden", message=message)

    for tenant in tenants:
        tenant.admin.client = SimpleNamespace(request=refuse, impersonates=False)  # type: ignore[assignment]

"""Resolves the verb, the resource and the namespace of an access review.

An authorizer denies any name that it does not know. So a misspelt name would look like a missing permission.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.clusters.verbs import references
from pytest_k8sha.core.errors import ApiError, KindNotServed, UsageError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

ALL = "*"

VERBS = frozenset(
    {"get", "list", "watch", "create", "update", "patch", "delete", "deletecollection"}
)

# Authorizers are asked about the following, which API discovery does not list.
_SPECIAL_VERBS = {
    "users": {"impersonate"},
    "groups": {"impersonate"},
    "serviceaccounts": {"impersonate"},
    "uids.authentication.k8s.io": {"impersonate"},
    "userextras.authentication.k8s.io": {"impersonate"},
    "signers.certificates.k8s.io": {"approve", "sign", "attest"},
    "roles.rbac.authorization.k8s.io": {"bind", "escalate"},
    "clusterroles.rbac.authorization.k8s.io": {"bind", "escalate"},
}
_UNLISTED_GROUPS = {
    "users": "",
    "groups": "",
    "uids": "authentication.k8s.io",
    "userextras": "authentication.k8s.io",
    "signers": "certificates.k8s.io",
}
_KUBELET_SUBRESOURCES = "checkpoint configz healthz log metrics pods spec stats"


@dataclass(frozen=True)
class AccessRequest:
    """The attributes of an access review. The namespace `ALL` stands for all namespaces at once."""

    verb: str
    resource: str
    group: str = ""
    subresource: str = ""
    namespace: str = ""
    name: str = ""

    def __str__(self) -> str:
        text = f"{self.verb} {self.resource}"
        if self.group not in {"", ALL}:
            text += f".{self.group}"
        if self.subresource:
            text += f"/{self.subresource}"
        if self.name:
            text += f" {self.name!r}"

        if self.namespace == ALL:
            return f"{text} in all namespaces at once"
        return f"{text} in namespace {self.namespace}" if self.namespace else text


def resolve(client: Client, request: AccessRequest) -> AccessRequest:
    """Returns the request with the names that an authorizer sees. Raises `UsageError` for an unknown one."""
    resource, _, subresource = request.resource.partition("/")
    if subresource and request.subresource:
        raise UsageError("the subresource is given twice", value=request.resource)
    subresource = subresource or request.subresource

    text = f"{resource}.{request.group}" if request.group else resource
    kind = _find_kind(client, text, request.verb)
    _require_verb(client, request.verb, kind, subresource)
    if request.namespace not in {"", ALL}:
        require_namespace(client, request.namespace)

    return replace(
        request,
        resource=kind.plural,
        group=kind.group,
        subresource=subresource,
        namespace=_scope(request, kind),
    )


def require_namespace(client: Client, name: str) -> None:
    """Raises `UsageError` if a namespace does not exist."""
    remedy = "pass the name of an existing namespace, such as neighbour.namespace"
    if not isinstance(name, str):
        raise UsageError("a namespace is given by its name", value=name, remedy=remedy)

    # An access review needs no permission to read namespaces.
    with ApiError.suppress(403):
        if client.resource("v1", "Namespace").find(name) is None:
            raise UsageError("the cluster has no such namespace", value=name, remedy=remedy)


def _scope(request: AccessRequest, kind: Kind) -> str:
    """Returns the namespace in which the API server authorizes the request."""
    if kind.namespaced:
        return request.namespace or ALL

    namespace = "" if request.namespace == ALL else request.namespace
    if kind.qualified == "namespaces" and request.verb not in {"create", "list", "watch"}:
        return request.name or namespace

    # A RoleBinding cannot allow "get nodes", but it can allow "bind clusterroles" in its namespace.
    return "" if request.verb in {*VERBS, ALL, "impersonate"} else namespace


def _find_kind(client: Client, text: str, verb: str) -> Kind:
    name, _, group = text.lower().partition(".")
    if name == ALL and group in {ALL, *client.discovery.groups}:
        return Kind(group, "", "", ALL, namespaced=True, verbs=VERBS)
    if group == ALL:
        return replace(_find_kind(client, name, verb), group=ALL)

    # Only with their own verbs, because a custom resource can also be called "users".
    for plural, unlisted_group in _UNLISTED_GROUPS.items():
        kind = Kind(unlisted_group, "", "", plural, namespaced=False, verbs=frozenset())
        is_named = plural in {name, f"{name}s"} and group in {"", unlisted_group}
        if is_named and verb in _SPECIAL_VERBS[kind.qualified]:
            return kind

    version, _, rest = group.partition(".")
    if any((each.version, each.group) == (version, rest) for each in client.discovery.kinds):
        text = f"{name}.{rest}"  # it was like deployments.v1.apps

    with suppress(KindNotServed):
        return references.resolve(client, text)

    client.discovery.forget()  # the test may just have defined the kind
    with suppress(KindNotServed):
        return references.resolve(client, text)

    served = [each.qualified for each in client.discovery.preferred]
    similar = get_close_matches(text.lower(), served)
    hint = f"; similar: {', '.join(similar)}" if similar else ""
    raise UsageError(
        "the cluster has no such resource",
        value=text,
        remedy=f"`kubectl api-resources` lists them{hint}",
    )


def _require_verb(client: Client, verb: str, kind: Kind, subresource: str) -> None:
    verbs = _verbs_of(kind, subresource)
    if verb == ALL or verb in verbs:
        return

    path = f"{kind.plural}/{subresource}" if subresource else kind.plural
    if verb in VERBS or not _is_in_a_role(client, verb, path):
        raise UsageError(f"the resource {path} has no such verb", value=verb, allowed=verbs)


def _verbs_of(kind: Kind, subresource: str) -> frozenset[str]:
    """Returns the verbs of a resource or subresource. Raises `UsageError` for an unknown subresource."""
    # The subresource of userextras is the key of any attribute.
    if not subresource or kind.plural in {ALL, "userextras"}:
        return kind.verbs.union(_SPECIAL_VERBS.get(kind.qualified, ()))

    subresources = {"finalizers": VERBS, **kind.subresources}
    if kind.qualified == "nodes":
        subresources |= dict.fromkeys(_KUBELET_SUBRESOURCES.split(), VERBS)

    if subresource not in subresources:
        raise UsageError(
            f"the resource {kind.qualified} has no such subresource",
            value=subresource,
            allowed=subresources,
            remedy="to ask about one object, pass name=…",
        )
    return subresources[subresource] or VERBS


def _is_in_a_role(client: Client, verb: str, resource: str) -> bool:
    """Whether a ClusterRole has the verb for the resource. Add-ons define verbs of their own, such as "use"."""
    with ApiError.suppress(403):
        for role in client.resource("rbac.authorization.k8s.io/v1", "ClusterRole").list():
            for rule in role.get("rules") or ():
                if verb in rule["verbs"] and resource in (rule.get("resources") or ()):
                    return True
    return False

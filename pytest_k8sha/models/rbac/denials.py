"""Checks that a denied access review means what a test takes it for: that the user cannot do this at all.

The authorizers deny "get secrets" to a user who may get one Secret by name, or list them all.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.safety.guard import CONNECTING
from pytest_k8sha.models.rbac import members
from pytest_k8sha.models.rbac.access_types import READING, Pair, Rule
from pytest_k8sha.models.rbac.authorizers import Authorizers
from pytest_k8sha.models.rbac.rbac_rules import GROUP as RBAC
from pytest_k8sha.models.rbac.request_names import ALL, AccessRequest
from pytest_k8sha.models.rbac.rule_comparison import allows, granted

if TYPE_CHECKING:
    from pytest_k8sha.models.rbac.authorizers import User

_EQUIVALENT_VERBS = {
    "get": ("list", "watch", "update", "patch", "deletecollection"),  # each returns the objects
    "list": ("watch",),
    "watch": ("list",),
    "update": ("patch",),
    "patch": ("update",),
    "delete": ("deletecollection",),
}
_CONNECTING_VERBS = ("get", "create")
"""A WebSocket connection to a pod is authorized as ``get``, and others as ``create``."""

_WRITING_VERBS = ("create", "update", "patch")
_ESCALATIONS = (
    *(Pair(verb, "", "pods", "exec") for verb in _CONNECTING_VERBS),
    *(Pair(verb, "", "pods", "attach") for verb in _CONNECTING_VERBS),
    *(Pair(verb, "", "nodes", "proxy") for verb in _CONNECTING_VERBS),
    *(Pair(verb, "", "pods", "ephemeralcontainers") for verb in _WRITING_VERBS),
    *(Pair("impersonate", "", resource) for resource in ("users", "groups", "serviceaccounts")),
    *(Pair("escalate", RBAC, resource) for resource in ("roles", "clusterroles")),
    *(Pair(verb, RBAC, "clusterrolebindings") for verb in _WRITING_VERBS),
    Pair("create", "", "serviceaccounts", "token"),
)
"""The ways to the Secrets of a namespace, other than writing objects in it
(https://kubernetes.io/docs/concepts/security/rbac-good-practices/#privilege-escalation-risks)."""


def require_complete(persona: User, request: AccessRequest) -> None:
    """Raises `Inconclusive` if the persona can do a part of a denied request, or get its result in another way."""
    authorizers = Authorizers.of(persona.cluster)
    if authorizers.may_grant_unseen(persona):
        raise Inconclusive(
            f"RBAC does not allow {persona} to {request}, but its cloud roles apply only to a real login",
            remedy=f"in the tenant mapping, write `{persona.role}: {{kubeconfig: FILE}}` with such a login",
        )

    listed, _ = authorizers.rules(persona, _scope(request))
    rules = [Rule.of(rule) for rule in listed]
    if allows(rules, replace(_pair(request), name=request.name)):
        return  # another authorizer overrules RBAC, or the binding is newer than the review

    for allowed in _allowed(persona, request, rules):
        raise Inconclusive(
            f"{persona} may not {request} as such, but may {allowed}",
            remedy="remove that permission from its roles, or ask about that request instead",
        )


def require_of_members(persona: User, request: AccessRequest, tenant: members.Membership) -> None:
    """Raises `Inconclusive` if a member of the tenant, about whom no test can ask, has the denied access."""
    # In its own namespaces, the members of a tenant differ on purpose.
    if request.namespace in tenant.namespaces:
        return

    namespace = request.namespace if _is_foreign(persona, request.namespace) else ""
    try:
        found = list(members.without_persona(tenant, namespace))
        if namespace:
            found += _accounts_within_reach(persona, namespace)
    except ApiError as error:
        if error.status != 403:
            raise
        raise Inconclusive(
            f"{persona} may not {request}, but the other members of {tenant} are unknown: {error}",
            remedy="let the administrator list RoleBindings and ClusterRoleBindings, and get ServiceAccounts",
        ) from error

    for member in found:
        rules = member.rules_in(tenant.cluster, _scope(request))
        for allowed in _allowed(persona, request, rules):
            raise Inconclusive(
                f"{persona} may not {request}, but {member.subject} may {allowed}, and {member.relation}",
                remedy=member.remedy,
            )


def _accounts_within_reach(persona: User, namespace: str) -> Iterator[members.TenantMember]:
    """Yields the service accounts of third namespaces that are bound in ``namespace``, and whose tokens the persona
    can get."""
    authorizers = Authorizers.of(persona.cluster)
    for home, accounts in members.accounts_bound_in(persona.cluster, namespace).items():
        if home == namespace or not _is_foreign(persona, home):
            continue

        listed, _ = authorizers.rules(persona, home)
        rules = [Rule.of(rule) for rule in listed]
        tokens = AccessRequest(verb="get", group="", resource="secrets", namespace=home)
        way = next(_allowed(persona, tokens, rules), None)
        if way is None:
            continue

        relation = f"{persona} can act as that account, because it may {way}"
        remedy = f"remove that permission from the account, or the user's role in namespace {home}"
        for account in accounts:
            yield members.TenantMember(account, relation, remedy)


def _scope(request: AccessRequest) -> str:
    # The rules of a namespace that does not exist are those that apply in all namespaces.
    return "k8sha-no-namespace" if request.namespace in {"", ALL} else request.namespace


def _pair(request: AccessRequest) -> Pair:
    return Pair(request.verb, request.group, request.resource, request.subresource)


def _is_foreign(persona: User, namespace: str) -> bool:
    return namespace not in {"", ALL, *persona.home_namespaces}


def _allowed(persona: User, request: AccessRequest, rules: list[Rule]) -> Iterator[AccessRequest]:
    """Yields the requests that the rules allow, and that give all or a part of what ``request`` gives."""
    for pair in granted(rules, _related(persona, request, _pair(request), rules)):
        is_other_object = pair.resource == request.resource and request.name not in {"", pair.name}
        if not (pair.name and is_other_object):
            yield AccessRequest(**vars(pair), namespace=request.namespace)


def _related(
    persona: User, request: AccessRequest, asked: Pair, rules: list[Rule]
) -> Iterator[Pair]:
    """Yields the permissions that would give the persona all or a part of what the request gives."""
    yield asked

    if request.subresource in CONNECTING:
        yield from (replace(asked, verb=verb) for verb in _CONNECTING_VERBS)
    elif not request.subresource:
        yield from (replace(asked, verb=verb) for verb in _EQUIVALENT_VERBS.get(request.verb, ()))

    # A tenant is expected to run pods in its own namespaces, and to have some permissions there.
    if not _is_foreign(persona, request.namespace):
        return

    if request.verb in READING and request.resource == "secrets":
        yield from _ESCALATIONS
        yield from _writes(persona)
    if ALL in {request.verb, request.group, request.resource}:
        yield from _covered_by_wildcard(persona, asked, rules)


def _writes(persona: User) -> Iterator[Pair]:
    """Yields the permissions to write objects in a namespace. Through a controller, any kind can expose a Secret."""
    for kind, verb in product(persona.cluster.kinds, _WRITING_VERBS):
        is_stored = "list" in kind.verbs  # unlike a review
        if kind.namespaced and is_stored and kind.plural != "events":
            yield Pair(verb, kind.group, kind.plural)


def _covered_by_wildcard(persona: User, asked: Pair, rules: list[Rule]) -> Iterator[Pair]:
    """Yields the permissions on namespaced resources that a request with a wildcard includes."""
    verbs = {verb for rule in rules for verb in rule.verbs} if asked.verb == ALL else {asked.verb}
    for kind, verb in product(persona.cluster.kinds, sorted(verbs)):
        is_included = asked.group in {ALL, kind.group} and asked.resource in {ALL, kind.plural}
        if kind.namespaced and is_included:
            yield Pair(verb, kind.group, kind.plural, asked.subresource)

"""Finds out whether RBAC alone decides on a cluster, and records which computed decisions the server has confirmed.

The API server asks the same authorizers for a list of rules as for a decision (pkg/kubeapiserver/authorizer/reload.go),
except for the one that allows everything to system:masters. A webhook marks every list as incomplete, and the Node
authorizer the lists of nodes. ABAC lists its rules, but unlike RBAC it gives a reason when it denies an unknown user.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.core.errors import ApiError, RequestError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import nonce
from pytest_k8sha.models.rbac.rbac_rules import ANONYMOUS, RbacRules

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client

REVIEWS = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
RULES = "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews"

# The values of `Authorizers.doubts` for the ways in which the server can contradict the rules.
ALLOWS_MORE = "allows more"
DENIES_MORE = "denies more"
REQUESTS_DIFFER = "requests differ"

_AUTHENTICATED = ("system:authenticated",)

Rules = tuple[list[dict[str, Any]], bool]
"""The rules of a user in a namespace, and whether the list is complete."""


class User(Protocol):
    """What the authorizers need to know about a `Persona`."""

    cluster: ConnectedCluster
    role: str
    home: str
    home_namespaces: tuple[str, ...]

    @property
    def user(self) -> str: ...

    @property
    def identity(self) -> tuple[str, tuple[str, ...]]: ...

    @property
    def has_own_login(self) -> bool: ...


class Authorizers:
    """What is known about the authorizers of one cluster. The checks of a read-only run share it."""

    def __init__(self, cluster: ConnectedCluster) -> None:
        self._cluster = cluster
        self._unknown_user = nonce("k8sha-nobody")
        self.confirmed: Counter[Hashable] = Counter()
        """The identities, namespaces and kinds of request on which the server has agreed with the rules."""
        self.doubts: set[Hashable] = set()
        """How the server has contradicted the rules, and the identities with rules that no binding explains."""

    @classmethod
    def of(cls, cluster: ConnectedCluster) -> Authorizers:
        return cluster.snapshot.derived("authorizers", lambda: cls(cluster))

    @cached_property
    def only_rbac(self) -> bool:
        """Whether the server shows no other authorizer. False if it does not answer."""
        with suppress(RequestError):
            _, complete = self.listed(self._unknown_user, _AUTHENTICATED, "default")
            return complete and self._denies_unknown_user
        return False

    @cached_property
    def has_webhook(self) -> bool:
        """Whether a webhook authorizer also decides, as on EKS, AKS and GKE. Raises `RequestError`."""
        if self.only_rbac:
            return False

        # Not evaluationError, which RBAC also sets for a binding whose role does not exist.
        return bool(_rules_status(self._cluster.client, "default").get("incomplete"))

    def may_grant_unseen(self, persona: User) -> bool:
        """Whether a webhook may grant the user permissions that neither a review nor an impersonated request shows.

        The webhooks of EKS, AKS and GKE find a user's cloud roles by the ``extra`` attributes of a real login.
        """
        # A service account, or the anonymous user: neither has cloud roles.
        if persona.user.startswith("system:"):
            return False
        if persona.has_own_login:
            return False

        with suppress(RequestError):  # without an answer, a webhook cannot be ruled out
            # Unlike the bindings, the authorizers do not change during a test.
            if not self._cluster.snapshot.once("webhook authorizer", lambda: self.has_webhook):
                return False

        # The users of a tenant that this run created do not exist in the cloud.
        return not (persona.home and self._cluster.guard.owns(persona.home))

    def rules(self, persona: User, namespace: str) -> Rules:
        """Returns the computed rules if they can be used, and else the server's list. Raises `RequestError`."""
        if self._rbac and self.is_computed(persona):
            return self._rbac.of(*persona.identity, namespace), True
        return self.listed(*persona.identity, namespace)

    def is_computed(self, persona: User) -> bool:
        """Whether the server lists exactly the computed rules in the persona's own namespace. Raises `RequestError`."""

        def compare(rbac: RbacRules) -> bool:
            home = persona.home or "default"
            listed, complete = self.listed(*persona.identity, home)
            computed = _comparable(rbac.of(*persona.identity, home))
            if _comparable(listed) - computed:
                self.doubts.add(persona.identity)
            return complete and _comparable(listed) == computed

        rbac = self._rbac
        return bool(
            rbac
            and self._cluster.snapshot.derived(
                ("computed", persona.identity), lambda: compare(rbac)
            )
        )

    @cached_property
    def _rbac(self) -> RbacRules | None:
        """None if an RBAC kind cannot be read, or if the run may change the bindings."""
        with suppress(RequestError):
            if self._cluster.snapshot.read_only and self.only_rbac:
                return RbacRules.of_cluster(self._cluster)
        return None

    @cached_property
    def _denies_unknown_user(self) -> bool:
        """Whether the server denies an unknown user without a reason or an error, as RBAC does."""
        spec = {
            "user": self._unknown_user,
            "groups": list(_AUTHENTICATED),
            "resourceAttributes": {"verb": "get", "namespace": "default", "resource": "secrets"},
        }
        body = {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": spec,
        }
        return not any(self._cluster.client.request("POST", REVIEWS, body=body)["status"].values())

    def listed(self, user: str, groups: tuple[str, ...], namespace: str) -> Rules:
        """Returns the rules that the server lists for a user, and whether the list is complete.

        A login that may not impersonate reads Roles and bindings instead; its own list shows a
        webhook.
        """
        cluster = self._cluster
        try:
            # The anonymous user may not create a SelfSubjectRulesReview.
            if user != ANONYMOUS:
                return _rules_review(cluster.client.impersonate(user, groups), namespace)
        except ApiError as error:
            if error.status != 403 or "cannot impersonate" not in error.message:
                raise

        complete = cluster.snapshot.derived(
            "complete rules", lambda: _rules_review(cluster.client, "default")[1]
        )
        rules = RbacRules.of_cluster(cluster).of(user, groups, namespace)
        return rules, complete and self._denies_unknown_user


def _rules_status(client: Client, namespace: str) -> dict[str, Any]:
    body = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectRulesReview",
        "spec": {"namespace": namespace},
    }
    return client.request("POST", RULES, body=body).get("status") or {}


def _rules_review(client: Client, namespace: str) -> Rules:
    status = _rules_status(client, namespace)
    rules = [*(status.get("resourceRules") or ()), *(status.get("nonResourceRules") or ())]
    return rules, not (status.get("incomplete") or status.get("evaluationError"))


def _comparable(rules: Iterable[dict[str, Any]]) -> set[Hashable]:
    return {frozenset((key, *values) for key, values in rule.items() if values) for rule in rules}

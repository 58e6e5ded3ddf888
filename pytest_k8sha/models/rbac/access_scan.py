"""The permissions of one persona in one scope, and where they come from: its rules, its bindings and reviews."""

from __future__ import annotations

from bisect import insort
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import K8shaError, RequestError
from pytest_k8sha.models.rbac import openshift
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.rbac.authorizers import REVIEWS, Authorizers
from pytest_k8sha.models.rbac.rbac_rules import RbacRules
from pytest_k8sha.models.rbac.rule_comparison import allows

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from pytest_k8sha.models.tenants.tenant import Persona


@dataclass(eq=False)
class Scan:
    """The permissions of one persona in one scope: ``decided`` pairs, for which it got ``asked`` access reviews."""

    persona: Persona
    namespace: str
    allowed: list[tuple[Pair, str]] = field(default_factory=list)
    decided: int = 0
    asked: int = 0
    problems: list[str] = field(default_factory=list)
    rules: Sequence[Rule] = ()
    has_all_rules: bool = False
    bindings: dict[Pair, list[str]] = field(default_factory=dict)
    """The reason for each binding that grants an allowed pair. ``allowed`` has the first."""
    spaces: Sequence[str] = ()
    """The namespaces with the same bindings, for which the result holds."""
    computed: bool = False
    """Whether ``allowed`` comes from the RBAC rules, instead of a review of each pair."""

    @property
    def basis(self) -> str:
        """How the permissions were decided, as a phrase for a finding."""
        if self.computed:
            return "computed from the RBAC rules, with a sample of access reviews"
        if Authorizers.of(self.persona.cluster).may_grant_unseen(self.persona):
            return "by access reviews, which do not show this user's cloud roles"
        return "by access reviews"

    def note_undiscovered(self, group: str, why: object) -> None:
        """Records that the resources of an API group are unknown, unless no rule can allow them."""
        if not self.has_all_rules or any({group, "*"} & rule.groups for rule in self.rules):
            self.problems.append(f"the resources of {group}, for which API discovery failed: {why}")

    def reasons(
        self, leave_out: Callable[[Pair], bool] = lambda pair: pair.granted_to_everybody
    ) -> dict[str, list[Pair]]:
        """Groups the allowed pairs by the reason, once for each binding that grants them. Omits those that the
        distribution grants to all users."""
        by_reason: dict[str, list[Pair]] = {}
        for pair, first in self.allowed:
            for reason in self.bindings.get(pair) or [first]:
                is_default = openshift.is_default(pair.verb, pair.what, reason)
                if not (leave_out(pair) or is_default):
                    by_reason.setdefault(reason, []).append(pair)
        return by_reason


Questions = Mapping[Scan, Sequence[Pair]]
"""Scans, each with the pairs that are to be decided for it."""

Review = tuple[Scan, str, Pair]
"""One access review: whether the persona of a scan has a permission in a namespace."""


def rules_of(scan: Scan) -> tuple[list[Rule], bool] | None:
    """Returns the persona's rules in a namespace, and whether the list is complete.

    Returns None without a response, which the scan records as a problem: nothing else shows which objects a rule names.
    """
    persona = scan.persona
    namespace = scan.namespace or "default"

    def read() -> tuple[list[Rule], bool]:
        rules, complete = Authorizers.of(persona.cluster).rules(persona, namespace)
        return [_interned(Rule.of(rule)) for rule in rules], complete

    try:
        return persona.cluster.snapshot.derived(("rules", persona.identity, namespace), read)
    except RequestError as error:
        insort(scan.problems, f"which objects the rules name: {error}")
        return None


@lru_cache(maxsize=1024)
def _interned(rule: Rule) -> Rule:
    """Returns the first of equal rules: thousands of responses contain the same few."""
    return rule


def send_reviews(pool: Executor, reviews: Sequence[Review]) -> list[str | None]:
    """Returns the reason for each allowed pair, "" for a denied one, and None after an error."""
    reasons: list[str | None] = []
    for (scan, _, pair), status in zip(reviews, pool.map(_status_of, reviews), strict=True):
        scan.asked += 1
        if status.get("allowed"):
            reasons.append(status.get("reason") or "no reason was given")
        elif status.get("evaluationError"):
            insort(scan.problems, f"{pair.verb} {pair.what}: {status['evaluationError']}")
            reasons.append(None)
        else:
            reasons.append("")
    return reasons


def _status_of(review: Review) -> Any:
    scan, namespace, pair = review
    body = scan.persona.review(**vars(pair), namespace=namespace)
    try:
        return scan.persona.cluster.client.request("POST", REVIEWS, body=body)["status"]
    except RequestError as error:
        return {"evaluationError": error}


def trace_bindings(scans: Sequence[Scan]) -> None:
    """Finds every binding that grants each allowed pair. Of several, the API server names a random one in each review.
    Its reason stays if no binding grants the pair, or if the bindings cannot be read."""
    scans = [scan for scan in scans if scan.allowed]
    if not scans:
        return
    try:
        rbac = RbacRules.of_cluster(scans[0].persona.cluster)
    except K8shaError:
        return

    for scan in scans:
        for reason, listed in rbac.by_reason(*scan.persona.identity, scan.namespace).items():
            rules = [Rule.of(rule) for rule in listed]
            for pair, _ in scan.allowed:
                if allows(rules, pair):
                    scan.bindings.setdefault(pair, []).append(reason)

        scan.allowed = [
            (pair, scan.bindings.get(pair, [reason])[0]) for pair, reason in scan.allowed
        ]

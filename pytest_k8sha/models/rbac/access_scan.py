"""The permissions of one persona in one scope."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.models.rbac import openshift
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.authorizers import Authorizers

if TYPE_CHECKING:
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
    groups: frozenset[str] | None = None
    """The API groups that the rules name; None if the list of rules may be incomplete."""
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

    @property
    def where(self) -> str:
        return self.namespace or "the cluster scope"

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

"""Derives the personas of an existing tenant from the users and groups in its RoleBindings."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from itertools import chain, count
from typing import Any

ROLES = (
    ("admin", ("admin", "owner")),
    ("developer", ("edit", "developer", "member", "deployer", "write")),
    ("viewer", ("view", "viewer", "read", "reader", "readonly")),
)
"""Each persona role, with the words in a ClusterRole's name that indicate it. The most privileged comes first."""

Bound = dict[str, dict[str, set[str]]]
"""Namespace → subject, as ``User alice`` or ``Group devs`` → the names of the roles that it has there."""


@dataclass(frozen=True)
class FoundPersona:
    """A persona for a mapping file, with the reason."""

    role: str
    user: str = ""
    groups: tuple[str, ...] = ()
    account: str = ""
    reason: str = ""

    def as_dict(self) -> dict[str, Any]:
        if self.account:
            return {"serviceAccount": self.account}
        return {"user": self.user, **({"groups": [*self.groups]} if self.groups else {})}


def subjects(bindings: Iterable[Mapping[str, Any]]) -> Bound:
    """Returns the users and groups of RoleBindings. Omits Kubernetes' own identities, and service accounts, which the
    checks review anyway."""
    bound: Bound = {}
    for binding in bindings:
        for subject in binding.get("subjects") or []:
            name = str(subject.get("name") or "")
            if subject.get("kind") in {"User", "Group"} and name and not name.startswith("system:"):
                roles = bound.setdefault(binding["metadata"]["namespace"], {})
                roles.setdefault(f"{subject['kind']} {name}", set()).add(
                    str(binding["roleRef"]["name"])
                )
    return bound


def personas(
    namespaces: Collection[str], bound: Bound, foreign: Collection[str]
) -> tuple[list[FoundPersona], list[str]]:
    """Returns one persona for each set of roles, and the names of the other subjects, whose roles are a persona's.

    ``foreign`` subjects are also bound in other tenants' namespaces, and are omitted. If no subject remains, the
    service account ``default`` is the persona.
    """
    roles: dict[str, set[tuple[str, str]]] = {}
    for namespace in namespaces:
        for subject, names in bound.get(namespace, {}).items():
            if subject not in foreign:
                roles.setdefault(subject, set()).update((namespace, name) for name in names)

    chosen: dict[frozenset[tuple[str, str]], FoundPersona] = {}
    left_out = []
    # A group represents all of its members, so it takes precedence over a single user.
    for subject in sorted(roles, key=lambda name: (not name.startswith("Group "), name)):
        kind, _, name = subject.partition(" ")
        bound_roles = frozenset(roles[subject])
        if bound_roles in chosen:
            left_out.append(name)
            continue

        role_names = {role for _, role in bound_roles}
        base = persona_role(role_names)
        in_use = {persona.role for persona in chosen.values()}
        role = next(
            free for free in chain([base], (f"{base}-{n}" for n in count(2))) if free not in in_use
        )
        reason = f"{kind.lower()} {name} is bound to {', '.join(sorted(role_names))}"
        user, groups = (f"member-of-{slug(name)}", (name,)) if kind == "Group" else (name, ())
        chosen[bound_roles] = FoundPersona(role, user, groups, reason=reason)

    if not chosen:
        reason = "no user or group of this tenant has a RoleBinding, so the default service account is used"
        return [FoundPersona("workload", account="default", reason=reason)], []

    order = {role: number for number, (role, _) in enumerate(ROLES)}
    ranked = sorted(
        chosen.values(), key=lambda p: (order.get(p.role.partition("-")[0], len(order)), p.role)
    )
    return ranked, sorted(left_out)


def persona_role(names: Collection[str]) -> str:
    """Returns the most privileged role that the ClusterRole names indicate. An unknown name is used as the role."""
    parts = {part for name in names for part in re.split(r"[^a-z]+", name.lower())}
    return (
        next((role for role, keywords in ROLES if parts & set(keywords)), "")
        or slug(min(names))
        or "user"
    )


def slug(text: str) -> str:
    """The text as a lower-case DNS label."""
    return re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")

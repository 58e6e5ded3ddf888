"""Derives the personas of an existing tenant from the users and groups in its RoleBindings."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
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
        """Returns the persona as it is written in a mapping file."""
        if self.account:
            return {"serviceAccount": self.account}
        if self.groups:
            return {"user": self.user, "groups": list(self.groups)}
        return {"user": self.user}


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
        bound_roles = frozenset(roles[subject])
        if bound_roles in chosen:
            left_out.append(subject.partition(" ")[2])
            continue

        role_names = {role for _, role in bound_roles}
        in_use = {persona.role for persona in chosen.values()}
        role = _unused_role(persona_role(role_names), in_use)
        chosen[bound_roles] = _persona_for(subject, role, role_names)

    if not chosen:
        reason = "no user or group of this tenant has a RoleBinding, so the default service account is used"
        return [FoundPersona("workload", account="default", reason=reason)], []

    return sorted(chosen.values(), key=_most_privileged_first), sorted(left_out)


def _unused_role(role: str, in_use: Collection[str]) -> str:
    """Returns the role name, with a number appended if another persona already has it."""
    name = role
    number = 1
    while name in in_use:
        number += 1
        name = f"{role}-{number}"
    return name


def _persona_for(subject: str, role: str, bound_roles: Collection[str]) -> FoundPersona:
    kind, _, name = subject.partition(" ")
    reason = f"{kind.lower()} {name} is bound to {', '.join(sorted(bound_roles))}"
    if kind == "Group":
        # The cluster does not know the members of a group, so a placeholder stands for them.
        return FoundPersona(role, f"member-of-{slug(name)}", (name,), reason=reason)
    return FoundPersona(role, name, reason=reason)


def _most_privileged_first(persona: FoundPersona) -> tuple[int, str]:
    known = [role for role, _ in ROLES]
    role = persona.role.partition("-")[0]
    rank = known.index(role) if role in known else len(known)
    return rank, persona.role


def persona_role(names: Collection[str]) -> str:
    """Returns the most privileged role that the ClusterRole names indicate. An unknown name is used as the role."""
    words: set[str] = set()
    for name in names:
        words.update(re.split(r"[^a-z]+", name.lower()))

    for role, keywords in ROLES:
        if words.intersection(keywords):
            return role
    return slug(min(names)) or "user"


def slug(text: str) -> str:
    """The text as a lower-case DNS label."""
    return re.sub(r"[^a-z0-9]+", "-", text.lower()).strip("-")

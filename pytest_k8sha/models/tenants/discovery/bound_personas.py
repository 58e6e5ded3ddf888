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
"""Namespace → subject, as ``User alice`` or ``Group devs`` → the names of the roles that it has there. The
namespace of a ClusterRoleBinding is empty."""

Roles = dict[str, set[tuple[str, str]]]
"""Subject → the namespace and the name of each role that it has."""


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
    """Returns the users and groups of bindings. Omits Kubernetes' own identities, and service accounts, which the
    checks review anyway."""
    bound: Bound = {}
    for binding in bindings:
        for subject in binding.get("subjects") or []:
            name = str(subject.get("name") or "")
            if subject.get("kind") in {"User", "Group"} and name and not name.startswith("system:"):
                roles = bound.setdefault(binding["metadata"].get("namespace", ""), {})
                roles.setdefault(f"{subject['kind']} {name}", set()).add(
                    str(binding["roleRef"]["name"])
                )
    return bound


def roles_by_subject(bound: Bound, namespaces: Iterable[str]) -> Roles:
    """Returns the roles that each subject has in these namespaces."""
    roles: Roles = {}
    for namespace in namespaces:
        for subject, names in bound.get(namespace, {}).items():
            roles.setdefault(subject, set()).update((namespace, name) for name in names)
    return roles


def personas(
    namespaces: Collection[str],
    bound: Bound,
    foreign: Collection[str],
    all_roles: Roles | None = None,
) -> tuple[list[FoundPersona], list[str]]:
    """Returns one persona for each set of roles, and the names of the other subjects, whose roles are a persona's.

    ``foreign`` subjects are also bound in other tenants' namespaces, and are omitted. If no subject remains, the
    service account ``default`` is the persona. ``all_roles`` has the roles of subjects in the whole cluster: a subject
    also becomes a persona if it has a role outside the tenant that the persona with its roles lacks.
    """
    roles = roles_by_subject(bound, namespaces)
    all_roles = all_roles or roles

    # A group represents all of its members, so it takes precedence over a single user.
    ordered = sorted(
        (subject for subject in roles if subject not in foreign),
        key=lambda name: (not name.startswith("Group "), name),
    )

    first_with_roles: dict[frozenset[tuple[str, str]], str] = {}
    for subject in ordered:
        first_with_roles.setdefault(frozenset(roles[subject]), subject)

    # The others come last, so that a binding outside the tenant does not rename a persona.
    first = list(first_with_roles.values())
    others = [subject for subject in ordered if subject not in first]

    chosen: dict[str, FoundPersona] = {}
    left_out = []
    for subject in (*first, *others):
        held = all_roles.get(subject, roles[subject])
        is_represented = any(held <= all_roles.get(other, roles[other]) for other in chosen)
        if subject not in first and is_represented:
            left_out.append(subject.partition(" ")[2])
            continue

        role_names = {role for _, role in roles[subject]}
        in_use = {persona.role for persona in chosen.values()}
        role = _unused_role(persona_role(role_names), in_use)
        chosen[subject] = _persona_for(subject, role, role_names)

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

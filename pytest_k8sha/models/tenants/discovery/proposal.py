"""Proposes a mapping file from the objects of a cluster, for a person to review and keep."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from itertools import chain
from typing import TYPE_CHECKING, Any

import yaml

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.models.rbac.rbac_rules import API_VERSION, allows_everything
from pytest_k8sha.models.tenants.discovery import (
    bound_personas,
    namespace_owners,
    platform_evidence,
)
from pytest_k8sha.models.tenants.discovery.bound_personas import FoundPersona, slug
from pytest_k8sha.models.tenants.discovery.namespace_owners import BY_NAME, BY_ROLES
from pytest_k8sha.models.tenants.promises import PROMISES

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.models.tenants.discovery.mapping import MappingFile

ENFORCE = "pod-security.kubernetes.io/enforce"
NAME_LENGTH = 32
NOT_PROMISED = {"namespaces", "lifecycle", "object"}
"""The promises omitted when a namespace manager lets users create namespaces. No existing tenant has the last two."""


@dataclass(frozen=True)
class ProposedTenant:
    """One entry of the mapping, with the reasons for it."""

    name: str
    namespaces: tuple[str, ...]
    reason: str
    personas: tuple[FoundPersona, ...]
    members: tuple[str, ...] = ()
    shared: tuple[str, ...] = ()
    """Subjects that are bound in its namespaces and in those of other tenants."""
    system: str = ""
    restricted: bool = False

    def as_dict(self) -> dict[str, Any]:
        """The entry as `pytest_k8sha.models.tenants.discovery.mapping.Mapped` reads it."""
        entry: dict[str, Any] = {
            "name": self.name,
            "namespaces": list(self.namespaces),
            "personas": {persona.role: persona.as_dict() for persona in self.personas},
        }

        expects: dict[str, Any] = {}
        if self.restricted:
            expects["podSecurity"] = "restricted"
        if self.members:
            expects["members"] = list(self.members)
        if expects:
            entry["expects"] = expects

        if self.system:
            entry["promises"] = [promise for promise in PROMISES if promise not in NOT_PROMISED]
        return entry


@dataclass(frozen=True)
class Missed:
    """A namespace that a mapping omits. ``tenant`` is the mapped tenant that it belongs to, if any."""

    namespace: str
    reason: str
    tenant: str = ""
    platform: bool = False

    @property
    def remedy(self) -> str:
        if self.tenant:
            return f"add it to tenant {self.tenant}"
        if self.platform:
            return "add it to `platform`"
        return "add its tenant, or add it to `platform`"


@dataclass(frozen=True)
class Proposal:
    """The tenants of a cluster, and its other namespaces with the reason."""

    tenants: tuple[ProposedTenant, ...]
    platform: Mapping[str, str] = field(default_factory=dict)

    def missed(self, mapping: MappingFile) -> list[Missed]:
        """Returns the tenant namespaces that the mapping lists neither under a tenant nor under ``platform``. If it has
        ``platform``, it must also list the namespaces that were assigned to the platform by a guess."""
        owners: dict[str, str] = {}
        for entry in mapping.tenants:
            owners |= dict.fromkeys(entry.namespaces, entry.name)

        def is_unlisted(namespace: str) -> bool:
            return namespace not in owners and not mapping.is_platform(namespace)

        missed = []
        for tenant in self.tenants:
            # The remedy names a mapped tenant only if exactly one has this name or one of these namespaces.
            mapped = {owners[name] for name in tenant.namespaces if name in owners}
            mapped |= {entry.name for entry in mapping.tenants if entry.name == tenant.name}
            owner = mapped.pop() if len(mapped) == 1 else ""
            for name in tenant.namespaces:
                if is_unlisted(name):
                    missed.append(Missed(name, tenant.reason, owner))

        if mapping.platform:
            for name, reason in self.platform.items():
                if reason in {BY_NAME, BY_ROLES} and is_unlisted(name):
                    missed.append(Missed(name, f"assigned to the platform {reason}", platform=True))
        return missed

    def absent(self, mapping: MappingFile) -> list[str]:
        """The namespaces of the mapping that the cluster does not have."""
        existing = set(self.platform)
        for tenant in self.tenants:
            existing.update(tenant.namespaces)

        absent = []
        for entry in mapping.tenants:
            absent += [name for name in entry.namespaces if name not in existing]
        return absent


def propose(
    namespaces: Iterable[Mapping[str, Any]],
    bindings: Iterable[Mapping[str, Any]],
    label: str = "",
    platform: Mapping[str, str] | None = None,
    *,
    cluster_bindings: Iterable[Mapping[str, Any]] = (),
    admin_roles: Collection[str] = ("cluster-admin",),
) -> Proposal:
    """Returns the proposal for these Namespace and RoleBinding objects. ``label`` is the label key that names a
    namespace's tenant; by default it is detected. Without ``platform``, names and labels decide what is no tenant.
    ``admin_roles`` are the ClusterRoles that allow everything."""
    spaces = [dict(space) for space in namespaces]
    bound = bound_personas.subjects(bindings)
    grouping = namespace_owners.group(spaces, bound, label, platform)
    levels = {name_of(space): labels_of(space).get(ENFORCE) for space in spaces}

    subjects = [_bound_in(entry.namespaces, bound) for entry in grouping.groups]
    tenant_counts = Counter(chain.from_iterable(subjects))
    shared = {subject for subject, count in tenant_counts.items() if count > 1}

    all_roles = _roles_to_review(bound | bound_personas.subjects(cluster_bindings), admin_roles)

    names: set[str] = set()
    tenants = []
    for entry, own_subjects in zip(grouping.groups, subjects, strict=True):
        personas, members = bound_personas.personas(entry.namespaces, bound, shared, all_roles)
        tenant = ProposedTenant(
            name=_unused_name(entry.owner.name, names),
            namespaces=entry.namespaces,
            reason=entry.owner.reason,
            personas=tuple(personas),
            members=tuple(members),
            shared=tuple(sorted(own_subjects & shared)),
            system=entry.owner.system,
            restricted=all(levels[name] == "restricted" for name in entry.namespaces),
        )
        tenants.append(tenant)

    return Proposal(tuple(tenants), grouping.platform)


def _roles_to_review(
    bound: bound_personas.Bound, admin_roles: Collection[str]
) -> bound_personas.Roles:
    """Returns all roles of each subject, except for cluster administrators.

    An administrator may be an operator who also works in a tenant. As a persona, it would fail nearly every check. As a
    member, it leaves the check of the members inconclusive.
    """
    roles = bound_personas.roles_by_subject(bound, bound)
    for subject, names in bound.get("", {}).items():
        if names.intersection(admin_roles):
            del roles[subject]
    return roles


def _bound_in(namespaces: Iterable[str], bound: bound_personas.Bound) -> set[str]:
    subjects: set[str] = set()
    for namespace in namespaces:
        subjects.update(bound.get(namespace, ()))
    return subjects


def read(
    cluster: ConnectedCluster, label: str = "", platform: Mapping[str, str] | None = None
) -> Proposal:
    """The proposal for a cluster. Raises `ApiError` and `TransportError`."""
    namespaces = cluster.snapshot.current("v1", "Namespace")
    bindings = cluster.snapshot.current(API_VERSION, "RoleBinding")
    platform = platform or platform_evidence.platform_of(cluster, [label])

    try:
        cluster_bindings = cluster.snapshot.current(API_VERSION, "ClusterRoleBinding")
        cluster_roles = cluster.snapshot.current(API_VERSION, "ClusterRole")
    except K8shaError:
        # The check of the members needs these lists too, and reports the error.
        return propose(namespaces, bindings, label, platform)

    admin_roles = {name_of(role) for role in cluster_roles if allows_everything(role)}
    return propose(
        namespaces,
        bindings,
        label,
        platform,
        cluster_bindings=cluster_bindings,
        admin_roles=admin_roles,
    )


def _unused_name(text: str, names_in_use: set[str]) -> str:
    """Returns an unused tenant name: a DNS label that starts with a letter."""
    label = slug(text) or "tenant"
    label = (label if label[0].isalpha() else f"t-{label}")[:NAME_LENGTH].strip("-")
    name = label
    number = 1
    while name in names_in_use:
        number += 1
        name = f"{label[: NAME_LENGTH - 4].strip('-')}-{number}"

    names_in_use.add(name)
    return name


HEAD = """\
Proposed by `k8sha tenants find` for cluster {cluster}: read it, correct it, and keep it as tenants.yaml.
Only the authenticator knows a user's groups: add them, because they affect RBAC.
A user called member-of-… is a placeholder that has the permissions of the group."""


def as_yaml(proposal: Proposal, cluster: str) -> str:
    """The mapping file, with comments that give the reasons."""
    lines = [*map(_comment, HEAD.format(cluster=_plain(cluster)).splitlines()), "tenants:"]
    for tenant in proposal.tenants:
        lines += entry_lines(tenant)

    if proposal.platform:
        lines += [
            "",
            _comment("Namespaces that belong to no tenant. `*` stands for any text."),
            "platform:",
        ]
        lines += [
            f"- {_flow(name)}  # {_plain(reason)}" for name, reason in proposal.platform.items()
        ]
    return "\n".join(lines)


def entry_lines(tenant: ProposedTenant) -> list[str]:
    """One entry of the key ``tenants``."""
    data = tenant.as_dict()
    lines = [
        "",
        _comment(tenant.reason),
        f"- name: {_flow(tenant.name)}",
        f"  namespaces: {_flow(data['namespaces'])}",
    ]
    shared = ", ".join(tenant.shared)
    if shared:
        lines.append(
            _comment(f"not used as personas, since other tenants bind them too: {shared}", "  ")
        )

    lines.append("  personas:")
    for persona in tenant.personas:
        lines += [
            _comment(persona.reason, "    "),
            f"    {_flow(persona.role)}: {_flow(persona.as_dict())}",
        ]

    if tenant.members:
        lines.append(
            _comment(
                "members have the roles of a persona: delete those who do not belong to the tenant",
                "  ",
            )
        )
    if "expects" in data:
        lines.append(f"  expects: {_flow(data['expects'])}")
    if "promises" in data:
        lines.append(
            _comment(f"without `namespaces`: users of {tenant.system} may create their own", "  ")
        )
        lines.append(f"  promises: {_flow(data['promises'])}")
    return lines


def _comment(text: str, indent: str = "") -> str:
    return f"{indent}# {_plain(text)}"


def _plain(text: str) -> str:
    """Returns the text on one line: a user name may contain a newline, which would end the YAML comment."""
    return " ".join(
        "".join(character if character.isprintable() else " " for character in text).split()
    )


def _flow(value: str | Collection[Any]) -> str:
    """The value in YAML on one line."""
    text = yaml.safe_dump(
        value, default_flow_style=True, sort_keys=False, allow_unicode=True, width=2**31
    )
    return text.removesuffix("...\n").strip()

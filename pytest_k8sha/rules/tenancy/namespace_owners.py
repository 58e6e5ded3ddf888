"""Groups namespaces into tenants: by their labels and owners, and by the users that are bound in them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import name_of
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import LABEL_OWNER, LABEL_RUN, PLATFORM
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.rules.denial import WEBHOOK, Denial
from pytest_k8sha.rules.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster


OWNER_WORDS = ("tenant", "customer", "client", "team", "squad", "owner", "department")
"""The last word of a label key that names a namespace's owner, such as ``example.com/team``."""

PROGRAM = re.compile(r".+-(operator|system|controller)")
"""Names that suggest an add-on, but that a tenant may use too. They count only if no user or group is bound there."""

BY_NAME, BY_ROLES = "by its name", "by the cluster-wide roles of its workloads"
"""The reasons for an add-on's namespace. They are guesses that a person should review."""
UNUSED = "it has no workloads"
"""The reason why ``default`` is no tenant. That does not make its objects the platform's."""

Object = dict[str, Any]


@dataclass(frozen=True)
class Owner:
    """The owner of a namespace. ``system`` names the namespace manager, and is empty for a custom label."""

    name: str
    reason: str
    system: str = ""


@dataclass(frozen=True)
class NamespaceGroup:
    """Namespaces of one tenant, the main one first."""

    owner: Owner
    namespaces: tuple[str, ...]


@dataclass(frozen=True)
class Grouping:
    """Every namespace of a cluster: in the group of a tenant, or in ``platform`` with the reason."""

    groups: tuple[NamespaceGroup, ...]
    platform: Mapping[str, str]


@dataclass
class Evidence:
    """What a cluster shows about its namespaces, besides their names and labels."""

    add_on_share: Mapping[str, float] = field(default_factory=dict)
    """For each namespace with workloads, the share that a chart has bound to a cluster-wide role."""
    own_namespaces: Collection[str] = ()
    """The namespaces with k8sha's name that have no workloads, and whose accounts can only read."""
    self_labelled: Collection[str] = ()
    """The namespaces whose users may be able to label them, because they have other roles than admin, edit and view."""


@dataclass(frozen=True)
class NamespaceManager:
    """A controller that assigns namespaces to tenants."""

    owners: Callable[[Sequence[Mapping[str, Any]]], Iterable[tuple[str, Owner]]]
    """Takes the metadata of all namespaces, and returns the name and owner of each that it manages."""
    controls_label: Callable[[str], bool]
    """Whether it controls the namespace label with this key, so that a tenant cannot change it."""
    is_system: Callable[[Mapping[str, Any]], bool] = lambda _: False
    """Whether it marks the namespace with this metadata as a system namespace."""
    priority: int = 0
    """If several managers claim a namespace, the highest priority wins."""
    quota_denial: str = ""
    """A regular expression for the message with which its webhook refuses what exceeds a quota of several namespaces.
    The group ``name`` is that quota."""
    confining_webhook: Callable[[Cluster, str], str] = lambda _cluster, _reason: ""
    """Takes the authorizer's reason for a permission to create or patch namespaces. If the manager has granted it, and
    a webhook that fails closed confines it to the user's own tenant, returns the name of that webhook."""
    metadata_remedy: str = ""
    """How to keep such a user from relabelling their own namespaces. The manager would restore the permission."""


NAMESPACE_MANAGERS: ExtensionPoint[NamespaceManager] = ExtensionPoint(
    "NamespaceManager", NamespaceManager
)


def is_managed_label(key: str) -> bool:
    return any(manager.controls_label(key) for manager in NAMESPACE_MANAGERS)


def shared_quota_in(denial: Denial) -> str:
    """Returns the quota of several namespaces that a manager's webhook names in a denial; empty for any other."""
    patterns = [
        manager.quota_denial
        for manager in NAMESPACE_MANAGERS
        if manager.quota_denial and denial.by == WEBHOOK
    ]
    return next(
        (match["name"] for pattern in patterns if (match := re.search(pattern, denial.message))), ""
    )


def confining_webhook(cluster: Cluster, reason: str) -> str:
    return next(
        filter(
            None, (manager.confining_webhook(cluster, reason) for manager in NAMESPACE_MANAGERS)
        ),
        "",
    )


def metadata_remedy(cluster: Cluster, reason: str) -> str:
    """Returns the remedy of the manager that has granted and confined a permission, or an empty string."""
    return next(
        (m.metadata_remedy for m in NAMESPACE_MANAGERS if m.confining_webhook(cluster, reason)), ""
    )


def platform_namespaces(
    namespaces: Iterable[Object],
    bound: Mapping[str, Collection[str]],
    keys: Sequence[str],
    evidence: Evidence,
) -> dict[str, str]:
    """Returns the namespaces that belong to no tenant, each with the reason. ``bound`` is as for `group`, and ``keys``
    are label keys that take precedence over `default_keys`."""
    metas = [space["metadata"] for space in namespaces if _is_candidate(space["metadata"])]
    keys = [*keys, *default_keys(metas)]
    labelled = {
        meta["name"]: next(filter(None, (_by_label(meta, key) for key in keys)), None)
        for meta in metas
    }
    owners = labelled | managed(metas)  # a tenant cannot change what its manager records

    def reason(name: str, meta: Mapping[str, Any]) -> str:
        owner = owners[name]
        share = evidence.add_on_share.get(name)
        if is_system(name) or any(manager.is_system(meta) for manager in NAMESPACE_MANAGERS):
            return "a namespace of the cluster itself"
        if name == "default" and not labelled[name]:
            return UNUSED if share is None else ""
        if owner and owner == owners.get("kube-system"):
            return f"{owner.reason}, like kube-system"
        if owner:
            is_trusted = not owner.system and name not in evidence.self_labelled
            if owner.name == PLATFORM and is_trusted:
                return owner.reason
            return ""
        if is_add_on(name) or (PROGRAM.fullmatch(name) and share != 0 and not bound.get(name)):
            return BY_NAME

        by_evidence = (
            "k8sha's own"
            if name in evidence.own_namespaces
            else BY_ROLES
            if share and share > 0.5
            else ""
        )
        return "" if bound.get(name) else by_evidence

    return {meta["name"]: text for meta in metas if (text := reason(meta["name"], meta))}


def group(
    namespaces: Iterable[Object],
    bound: Mapping[str, Collection[str]],
    label: str = "",
    platform: Mapping[str, str] | None = None,
) -> Grouping:
    """Groups Namespace objects into tenants. ``bound`` maps each namespace to the users and groups bound in it.
    ``label`` is the label key that takes precedence. Skips terminating namespaces and those of a run."""
    namespaces = list(namespaces)
    platform = platform or platform_namespaces(namespaces, bound, [label], Evidence())
    objects = {
        name_of(space): space["metadata"]
        for space in namespaces
        if _is_candidate(space["metadata"])
    }
    own_label = owner_label(objects.values())
    by_manager = managed(list(objects.values()))
    owners = {
        name: _by_label(meta, label) or by_manager.get(name) or _by_label(meta, own_label)
        for name, meta in objects.items()
    }
    tenant_namespaces = [name for name in objects if name not in platform]
    by_owner = grouped((owner, name) for name in tenant_namespaces if (owner := owners[name]))
    unlabelled = [name for name in tenant_namespaces if owners[name] is None]
    for names, owner in _by_bindings(unlabelled, bound, tenant_namespaces):
        by_owner.setdefault(owner, []).extend(names)

    groups = [
        NamespaceGroup(owner, _main_first(names, owner.name)) for owner, names in by_owner.items()
    ]
    return Grouping(
        tuple(sorted(groups, key=lambda entry: entry.owner.name)), dict(sorted(platform.items()))
    )


def managed(metas: Sequence[Mapping[str, Any]]) -> dict[str, Owner]:
    """Returns the owner of each namespace that a namespace manager claims."""
    managers = sorted(NAMESPACE_MANAGERS, key=lambda manager: manager.priority)
    return {name: owner for manager in managers for name, owner in manager.owners(metas)}


def owner_label(metas: Iterable[Mapping[str, Any]]) -> str:
    """Returns the cluster's custom owner label: the most frequent key that ends in one of `OWNER_WORDS`, or empty."""
    counts = Counter(
        key
        for meta in metas
        for key, value in (meta.get("labels") or {}).items()
        if value
        and _last_word(key) in OWNER_WORDS
        and not is_managed_label(key)
        and key != LABEL_OWNER
    )
    return min(
        counts, key=lambda key: (-counts[key], OWNER_WORDS.index(_last_word(key)), key), default=""
    )


def default_keys(metas: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns the label keys that name a team unless the user chooses others, in order of precedence."""
    return list(dict.fromkeys(filter(None, ("team", owner_label(metas), "owner"))))


def _last_word(key: str) -> str:
    return re.split(r"[/._-]", key.lower())[-1]


def _is_candidate(meta: Mapping[str, Any]) -> bool:
    return not meta.get("deletionTimestamp") and LABEL_RUN not in (meta.get("labels") or {})


def _by_label(meta: Mapping[str, Any], key: str) -> Owner | None:
    value = (meta.get("labels") or {}).get(key)
    if key and value:
        return Owner(value, f"label {key}={value}")
    return None


def _by_bindings(
    names: Sequence[str], bound: Mapping[str, Collection[str]], candidates: Sequence[str]
) -> Iterable[tuple[list[str], Owner]]:
    """Groups namespaces that bind the same users and groups. Ignores a subject that is bound in every tenant namespace
    alongside others."""
    subjects = {name: frozenset(bound.get(name, ())) for name in candidates}
    common = frozenset.intersection(*subjects.values()) if subjects else frozenset[str]()
    if not any(bound_here - common for bound_here in subjects.values()):
        common = frozenset()

    by_subjects: dict[frozenset[str], list[str]] = {}
    for name in names:
        distinctive = subjects[name] - common
        if distinctive:
            by_subjects.setdefault(distinctive, []).append(name)
        else:
            yield [name], Owner(name, "no label or binding identifies its owner")

    for distinctive, members in by_subjects.items():
        columns = zip(*(name.split("-") for name in members), strict=False)
        common_parts = [
            column[0] for column in takewhile(lambda column: len(set(column)) == 1, columns)
        ]
        name = "-".join(common_parts) or min(distinctive).partition(" ")[2]
        yield (
            members,
            Owner(name, f"no owner label; RoleBinding subjects: {', '.join(sorted(distinctive))}"),
        )


def _main_first(names: Iterable[str], owner: str) -> tuple[str, ...]:
    """Sorts the namespace named after the tenant first, then a production namespace."""
    return tuple(sorted(names, key=lambda name: (name != owner, "prod" not in name, name)))

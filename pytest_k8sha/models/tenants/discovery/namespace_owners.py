"""Groups namespaces into tenants: by their labels and owners, and by the users that are bound in
them.

`platform_namespaces` first sets aside the namespaces of the cluster and its add-ons. `group`
then gives each other namespace the first owner that it finds:

- the label that the user chose;
- a namespace manager;
- the cluster's own owner label, such as ``example.com/team``;
- the users and groups of its RoleBindings: namespaces that bind the same ones are one tenant.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.model import LABEL_OWNER, LABEL_RUN, PLATFORM
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.verdicts.denial import WEBHOOK, Denial
from pytest_k8sha.models.workloads.namespaces import is_add_on, is_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


OWNER_WORDS = ("tenant", "customer", "client", "team", "squad", "owner", "department")
"""The last word of a label key that names a namespace's owner, such as ``example.com/team``."""

PROGRAM = re.compile(r".+-(operator|system|controller)")
"""Names that suggest an add-on, but that a tenant may use too. They count only if no user or group is bound there."""

BY_NAME, BY_ROLES = "by its name", "by the cluster-wide roles of its workloads"
"""The reasons for an add-on's namespace. They are guesses that a person should review."""
UNUSED = "it has no workloads"
"""The reason why ``default`` is no tenant. That does not make its objects the platform's."""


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
    """A controller that assigns namespaces to tenants. This one records the tenant in a label::

        LABEL = "projects.example.com/project"

        def owners(namespaces):
            for metadata in namespaces:
                project = metadata.get("labels", {}).get(LABEL)
                if project:
                    yield metadata["name"], Owner(project, f"project {project}", "Projects")

        NamespaceManager(owners, controls_label=lambda key: key == LABEL)

    ``k8sha tenants find`` and the reports then group namespaces as the controller does. ``Owner`` is in
    ``pytest_k8sha.models.tenants.discovery.namespace_owners``.
    """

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
    confining_webhook: Callable[[ConnectedCluster, str], str] = lambda _cluster, _reason: ""
    """Takes the authorizer's reason for a permission to create or patch namespaces. If the manager has granted it, and
    a webhook that fails closed confines it to the user's own tenant, returns the name of that webhook."""
    metadata_remedy: str = ""
    """How to keep such a user from relabelling their own namespaces. The manager would restore the permission."""


NAMESPACE_MANAGERS: ExtensionPoint[NamespaceManager] = ExtensionPoint(
    "NamespaceManager", NamespaceManager
)


def is_managed_label(key: str) -> bool:
    """Returns whether a namespace manager controls the label with this key."""
    return any(manager.controls_label(key) for manager in NAMESPACE_MANAGERS)


def shared_quota_in(denial: Denial) -> str:
    """Returns the quota of several namespaces that a manager's webhook names in a denial; empty for any other."""
    if denial.by != WEBHOOK:
        return ""

    for manager in NAMESPACE_MANAGERS:
        if manager.quota_denial:
            match = re.search(manager.quota_denial, denial.message)
            if match:
                return match["name"]
    return ""


def confining_webhook(cluster: ConnectedCluster, reason: str) -> str:
    """Returns the `NamespaceManager.confining_webhook` of any manager, or an empty string."""
    for manager in NAMESPACE_MANAGERS:
        webhook = manager.confining_webhook(cluster, reason)
        if webhook:
            return webhook
    return ""


def metadata_remedy(cluster: ConnectedCluster, reason: str) -> str:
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
    metas = _candidates(namespaces)
    keys = [*keys, *default_keys(metas)]
    labelled = {meta["name"]: _by_first_label(meta, keys) for meta in metas}
    owners = labelled | managed(metas)  # a tenant cannot change what its manager records

    platform = {}
    for meta in metas:
        name = meta["name"]
        owner = owners[name]
        if is_system(name) or any(manager.is_system(meta) for manager in NAMESPACE_MANAGERS):
            reason = "a namespace of the cluster itself"
        elif name == "default" and not labelled[name]:
            reason = "" if name in evidence.add_on_share else UNUSED
        elif owner:
            reason = _platform_by_owner(name, owner, owners.get("kube-system"), evidence)
        else:
            reason = _platform_by_guess(name, evidence, has_users=bool(bound.get(name)))

        if reason:
            platform[name] = reason
    return platform


def _platform_by_owner(
    name: str, owner: Owner, system_owner: Owner | None, evidence: Evidence
) -> str:
    """Returns why a namespace with an owner is the platform's; empty if it is a tenant's."""
    if owner == system_owner:
        return f"{owner.reason}, like kube-system"

    # A tenant that can label its namespace must not be able to hide from the checks that way.
    is_trusted = not owner.system and name not in evidence.self_labelled
    if owner.name == PLATFORM and is_trusted:
        return owner.reason
    return ""


def _platform_by_guess(name: str, evidence: Evidence, *, has_users: bool) -> str:
    """Returns why a namespace without an owner seems to be the platform's; empty if it does not."""
    if is_add_on(name):
        return BY_NAME
    if has_users:
        return ""

    share = evidence.add_on_share.get(name)
    if PROGRAM.fullmatch(name) and share != 0:
        return BY_NAME
    if name in evidence.own_namespaces:
        return "k8sha's own"
    if share and share > 0.5:
        return BY_ROLES
    return ""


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
    metas = {meta["name"]: meta for meta in _candidates(namespaces)}
    own_label = owner_label(metas.values())
    by_manager = managed(list(metas.values()))

    tenant_namespaces = [name for name in metas if name not in platform]
    by_owner: dict[Owner, list[str]] = {}
    unlabelled = []
    for name in tenant_namespaces:
        meta = metas[name]
        owner = _by_label(meta, label) or by_manager.get(name) or _by_label(meta, own_label)
        if owner:
            by_owner.setdefault(owner, []).append(name)
        else:
            unlabelled.append(name)

    for names, owner in _by_bindings(unlabelled, bound, tenant_namespaces):
        by_owner.setdefault(owner, []).extend(names)

    groups = [
        NamespaceGroup(owner, _main_first(names, owner.name)) for owner, names in by_owner.items()
    ]
    groups.sort(key=lambda entry: entry.owner.name)
    return Grouping(tuple(groups), dict(sorted(platform.items())))


def managed(metas: Sequence[Mapping[str, Any]]) -> dict[str, Owner]:
    """Returns the owner of each namespace that a namespace manager claims."""
    managers = sorted(NAMESPACE_MANAGERS, key=lambda manager: manager.priority)
    return {name: owner for manager in managers for name, owner in manager.owners(metas)}


def owner_label(metas: Iterable[Mapping[str, Any]]) -> str:
    """Returns the cluster's custom owner label: the most frequent key that ends in one of `OWNER_WORDS`, or empty."""
    counts: Counter[str] = Counter()
    for meta in metas:
        labels = meta.get("labels") or {}
        counts.update(key for key, value in labels.items() if value and _may_name_owner(key))

    def rank(key: str) -> tuple[int, int, str]:
        return -counts[key], OWNER_WORDS.index(_last_word(key)), key

    return min(counts, key=rank, default="")


def _may_name_owner(key: str) -> bool:
    return _last_word(key) in OWNER_WORDS and not is_managed_label(key) and key != LABEL_OWNER


def default_keys(metas: Iterable[Mapping[str, Any]]) -> list[str]:
    """Returns the label keys that name a team unless the user chooses others, in order of precedence."""
    return list(dict.fromkeys(filter(None, ("team", owner_label(metas), "owner"))))


def _last_word(key: str) -> str:
    return re.split(r"[/._-]", key.lower())[-1]


def _candidates(namespaces: Iterable[Object]) -> list[Object]:
    """Returns the metadata of the namespaces, except for those that are terminating or belong to a run."""
    metas = []
    for namespace in namespaces:
        meta = namespace["metadata"]
        if not is_being_deleted(namespace) and LABEL_RUN not in (meta.get("labels") or {}):
            metas.append(meta)
    return metas


def _by_first_label(meta: Mapping[str, Any], keys: Iterable[str]) -> Owner | None:
    for key in keys:
        owner = _by_label(meta, key)
        if owner:
            return owner
    return None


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
        name = _common_prefix(members) or min(distinctive).partition(" ")[2]
        reason = f"no owner label; RoleBinding subjects: {', '.join(sorted(distinctive))}"
        yield members, Owner(name, reason)


def _common_prefix(names: Iterable[str]) -> str:
    """Returns the leading words that all names share: ``shop`` for ``shop-dev`` and ``shop-prod``."""
    columns = zip(*(name.split("-") for name in names), strict=False)
    shared = takewhile(lambda words: len(set(words)) == 1, columns)
    return "-".join(words[0] for words in shared)


def _main_first(names: Iterable[str], owner: str) -> tuple[str, ...]:
    """Sorts the namespace named after the tenant first, then a production namespace."""
    return tuple(sorted(names, key=lambda name: (name != owner, "prod" not in name, name)))

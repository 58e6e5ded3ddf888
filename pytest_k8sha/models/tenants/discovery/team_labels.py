"""Finds the team of each namespace and object of a cluster: from its tenants first, and then from labels."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.model import LABEL_RUN, PLATFORM, UNASSIGNED
from pytest_k8sha.models.tenants.discovery import namespace_owners
from pytest_k8sha.models.tenants.discovery.namespace_owners import UNUSED, Evidence, default_keys


@dataclass
class Teams:
    """The team of each namespace. ``keys`` are the label keys that name a team, in order of precedence."""

    namespaces: dict[str, str] = field(default_factory=dict)
    keys: list[str] = field(default_factory=list)
    usable_keys: dict[str, int] = field(default_factory=dict)
    """For a namespace with an owner: how many of the keys override that owner when an object has them."""
    platform: dict[str, str] = field(default_factory=dict)
    """The result of `namespace_owners.platform_namespaces`, from which the run also infers its tenants."""

    def of_object(self, obj: dict[str, Any]) -> str:
        """Returns the team that an object's label names. Empty if the owner of its namespace applies."""
        namespace = obj["metadata"].get("namespace", "")
        labels = labels_of(obj)
        keys = self.keys[: self.usable_keys.get(namespace)]  # all, if the namespace has no owner
        team = next((labels[key] for key in keys if labels.get(key)), "")
        return "" if team == self.namespaces.get(namespace) else team


def assign(
    namespaces: Iterable[dict[str, Any]],
    tenants: Mapping[str, str],
    keys: Sequence[str] = (),
    is_platform: Callable[[str], bool] = lambda _: False,
    platform: Mapping[str, str] | None = None,
) -> Teams:
    """Returns the teams for these Namespace objects. ``tenants`` maps namespaces to the run's tenants. Without
    ``keys``, the labels are `namespace_owners.default_keys`. ``is_platform`` is the mapping's list."""
    spaces = {name_of(space): space for space in namespaces}
    metas = [space["metadata"] for space in spaces.values()]
    managed = namespace_owners.managed(metas)
    platform = dict(
        platform or namespace_owners.platform_namespaces(spaces.values(), {}, keys, Evidence())
    )
    shared = {name for name, reason in platform.items() if reason != UNUSED}
    teams = Teams(
        dict(tenants), list(keys or default_keys(metas)), dict.fromkeys(tenants, 0), platform
    )
    for name, space in spaces.items():
        if name in tenants:
            continue

        labels = labels_of(space)
        key = next((key for key in teams.keys if labels.get(key)), "")
        # A key that the user chose takes precedence over a namespace manager, and a default key does not.
        has_chosen_key = bool(keys and key)
        if is_platform(name):
            teams.namespaces[name] = PLATFORM
        elif name in managed and not has_chosen_key and name not in shared:
            teams.namespaces[name] = managed[name].name
            teams.usable_keys[name] = 0
        elif key:
            teams.namespaces[name] = labels[key]
            teams.usable_keys[name] = teams.keys.index(key) + 1
        elif name in shared or LABEL_RUN in labels:
            teams.namespaces[name] = PLATFORM
        else:
            teams.namespaces[name] = UNASSIGNED
    return teams

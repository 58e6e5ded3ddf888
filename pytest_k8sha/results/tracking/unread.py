"""Finds the data that a check had when it reported a finding, and lacks in a later run.

A narrow role lacks the same resources in every run. Only the difference counts, so it can still show a fix.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache, lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.failed_lists import ERROR, NAMESPACED
from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.upgrade import records as upgrade

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.results.model import Result

OTHER_SOURCE = "other source"
"""Stands for an inconclusive subject that is not an object of the API, such as a persona or a metrics server."""
_USAGE_GROUP = "metrics.k8s.io"
_USAGE_CHECKS = ("AVL-USE-", Tag.USAGE)


class Unread:
    """What the check of one result could not read."""

    def __init__(self, result: Result) -> None:
        self._check = result.check
        self._is_recorded = result.unread is not None
        self._reasons = result.unread or {}
        self._resources = frozenset(self._reasons)
        self._sources = list(filter(_is_source, result.with_verdict(Verdict.INCONCLUSIVE)))

    def for_objects(self, refs: Iterable[ObjectRef | None]) -> tuple[str, ...] | None:
        """Returns what may concern a finding about these objects. None if the record does not say."""
        if not self._is_recorded:
            return None

        groups = frozenset(_group_of(ref) for ref in refs if ref)
        resources = _relevant(self._check, groups, self._resources)
        return (*resources, OTHER_SOURCE) if self._sources else resources

    def lost_since(
        self, refs: Sequence[ObjectRef | None], earlier: Sequence[str] | None
    ) -> list[str]:
        """Describes what cannot be read now, and could be when a finding was reported.

        ``refs`` are its object and the related ones, and ``earlier`` is what `for_objects` said then.
        """
        names = self.for_objects(refs) or ()
        if earlier is None:
            forbidden = [name for name in names if self._reasons.get(name) != ERROR]
            earlier = upgrade.unread(forbidden, refs[0], NAMESPACED)

        lost = []
        for name in names:
            if name in earlier:
                continue
            if name == OTHER_SOURCE:
                subjects = [f.subject for f in self._sources if not f.accepted]
                # A resource that could not be listed has its own entry, if it concerns the finding.
                lost += [f"{text} (inconclusive)" for text in subjects if text not in self._reasons]
            else:
                lost.append(f"{name.removeprefix(NAMESPACED)} ({self._reasons[name]})")
        return list(dict.fromkeys(lost))

    def has_error(self) -> bool:
        """Whether a list that the check needs failed for another reason than a permission."""
        named = [finding.subject for finding in self._sources if not finding.accepted]
        needed = [*_relevant(self._check, frozenset(), self._resources), *named]
        return any(self._reasons.get(name) == ERROR for name in needed)


def _is_source(finding: Finding) -> bool:
    return finding.object is None or not finding.object.api_version


def _group_of(ref: ObjectRef) -> str:
    return ref.api_version.rpartition("/")[0]


@lru_cache(maxsize=1024)
def _relevant(check: str, groups: frozenset[str], names: frozenset[str]) -> tuple[str, ...]:
    """Returns the resources that a check may need for a finding about objects of these API groups."""
    return tuple(sorted(name for name in names if _is_relevant(check, groups, name)))


def _is_relevant(check: str, groups: frozenset[str], name: str) -> bool:
    # Most runs can list everything, and need not load the declarations.
    from pytest_k8sha.clusters.providers.twin.resources import is_built_in
    from pytest_k8sha.core.catalogue import permissions
    from pytest_k8sha.core.catalogue.check_index import installed_checks

    resource = name.removeprefix(NAMESPACED)
    group = resource.partition(".")[2]
    spec = installed_checks().get(check)
    # A user's own check can read anything.
    if spec is None or group in groups or resource == "/metrics":
        return True
    if group == _USAGE_GROUP:
        return check.startswith(prefixes_of(*_USAGE_CHECKS))
    if is_built_in(resource):
        return not permissions.reads_of(spec).isdisjoint({resource, f"*.{group}"})

    # Systems add their resources to any check, such as the schedules of a backup tool.
    return group in _groups_of_suite(spec.suite)


@cache
def _groups_of_suite(suite: str) -> frozenset[str]:
    from pytest_k8sha.core.catalogue import permissions

    return frozenset(permissions.readable([suite]))

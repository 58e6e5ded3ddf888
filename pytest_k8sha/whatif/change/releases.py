"""Finds where ``helm upgrade`` does something other than apply and prune the rendered manifests.

A release consists of the chart's templates, without hooks and without the files of ``crds/``. Helm deletes an object
that leaves the release, and refuses an existing object that enters it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.clusters.kube.changes import tools_of
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of
from pytest_k8sha.whatif.change import merging
from pytest_k8sha.whatif.change.chart_output import Origin, origin_of
from pytest_k8sha.whatif.change.effects import harmful

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.change.namespaces import Namespaces

_CRD = "CustomResourceDefinition"
_HOOK = "helm.sh/hook"
_ADOPT = (
    "if no other release needs the object, upgrade once with --take-ownership, or first give it the label "
    "app.kubernetes.io/managed-by=Helm and the annotations meta.helm.sh/release-name and "
    "meta.helm.sh/release-namespace. An uninstall then deletes it. Otherwise, rename it or leave it out of the chart"
)


def release_of(obj: Object) -> str:
    """Returns the release of a live object, as ``NAMESPACE/NAME``; empty unless Helm itself deploys the object."""
    name = annotations_of(obj).get("meta.helm.sh/release-name")
    namespace = annotations_of(obj).get("meta.helm.sh/release-namespace")
    if not (name and namespace):
        return ""

    # A GitOps controller has its own rules, and the annotations stay after a migration to one.
    if any(tool.reconciles for tool in tools_of(obj)):
        return ""

    return f"{namespace}/{name}"


class Rendering(NamedTuple):
    """The manifests before or after a change, and the origin of each."""

    manifests: dict[Key, Object]
    origins: dict[Key, Origin]

    @classmethod
    def of(cls, objects: list[Object], namespaces: Namespaces) -> Rendering:
        rendering = cls({}, {})
        for obj in objects:
            assigned = namespaces.assign([merging.declared(obj)])
            rendering.manifests.update(assigned)
            rendering.origins.update(dict.fromkeys(assigned, origin_of(obj)))
        return rendering

    def is_in_release(self, key: Key) -> bool:
        """Whether Helm would record an object as part of the release."""
        if key not in self.manifests or self.origins[key].is_in_crds:
            return False
        return _HOOK not in annotations_of(self.manifests[key])


@dataclass
class Upgrade:
    """A change as Helm carries it out. Manifests that belong to no installed release stay as they are."""

    live: Mapping[Key, Object]
    change: Rendering
    base: Rendering | None

    @cached_property
    def desired(self) -> dict[Key, Object]:
        """The manifests that the upgrade applies."""
        manifests = self._without_crds(self.change)
        return {key: obj for key, obj in manifests.items() if key not in self.departures}

    @cached_property
    def previous(self) -> dict[Key, Object]:
        """The manifests of the base that the upgrade can prune."""
        return self._without_crds(self.base) if self.base else {}

    @cached_property
    def departures(self) -> dict[Key, str]:
        """The objects that leave their release although the chart still has them, each with the reason."""
        reasons = {}
        for key, manifest in self.change.manifests.items():
            if self.change.is_in_release(key) or not self._was_in_release(key):
                continue

            if self.change.origins[key].is_in_crds:
                reasons[key] = "it moves from the templates to crds/"
            elif not _outlives_pruning(manifest):
                reasons[key] = "it becomes a hook"
        return reasons

    def effects(self) -> Iterator[Finding]:
        """Yields the objects that Helm refuses to take over, and the changes in ``crds/`` that it ignores."""
        earlier = self.base.manifests if self.base else {}
        for key, manifest in self.change.manifests.items():
            if self._is_foreign(key):
                yield self._refusal(key)

            is_ignored = key not in self.desired and key not in self.departures
            if is_ignored and manifest != earlier.get(key):
                reason = (
                    "it is in the chart's crds/, from which an upgrade creates and updates nothing"
                )
                yield Finding.skipped(key, reason)

    def releases_of(self, keys: Collection[Key]) -> set[str]:
        """Returns the releases that must be upgraded to create, change or delete these objects."""
        releases = set()
        for key in keys:
            owner = self._owner(key)
            if owner:
                releases.add(owner)
            elif key in self.change.origins:
                releases |= self._installed[self.change.origins[key].chart]
        return releases

    @cached_property
    def _installed(self) -> defaultdict[str, set[str]]:
        """The releases of each chart, as the live objects name them."""
        deployed = self.base or self.change
        releases: defaultdict[str, set[str]] = defaultdict(set)
        has_other_tool = False

        for key, origin in deployed.origins.items():
            if key not in self.live or not deployed.is_in_release(key):
                continue

            owner = self._owner(key)
            if owner:
                # The change may rename the chart.
                new_origin = self.change.origins.get(key, origin)
                releases[origin.chart].add(owner)
                releases[new_origin.chart].add(owner)
            elif not origin.chart and key.kind != _CRD:
                has_other_tool = True

        # Manifests without a comment count as a chart only if Helm deployed all of them.
        if has_other_tool:
            releases[""].clear()
        return releases

    def _owner(self, key: Key) -> str:
        return release_of(self.live[key]) if key in self.live else ""

    def _without_crds(self, rendering: Rendering) -> dict[Key, Object]:
        """Leaves out ``crds/`` of the installed charts. Only an installation reads that folder."""
        manifests = {}
        for key, origin in rendering.origins.items():
            if not (origin.is_in_crds and self._installed[origin.chart]):
                manifests[key] = rendering.manifests[key]
        return manifests

    def _was_in_release(self, key: Key) -> bool:
        """Whether an object is part of an installed release of its chart."""
        releases = self._installed[self.change.origins[key].chart]
        if self._owner(key) not in releases:
            return False

        if self.base:
            return self.base.is_in_release(key)
        return _HOOK not in annotations_of(self.live[key])

    def _is_foreign(self, key: Key) -> bool:
        """Whether an existing object enters a release without the metadata that lets Helm adopt it."""
        chart = self.change.origins[key].chart
        releases = self._installed[chart]
        if not (releases and key in self.live and self.change.is_in_release(key)):
            return False

        # Helm does not look at the metadata of an object that the release already has.
        if self.base and self.base.is_in_release(key):
            return False

        # Without a comment, it may come from crds/.
        if key.kind == _CRD and not chart:
            return False

        has_label = labels_of(self.live[key]).get("app.kubernetes.io/managed-by") == "Helm"
        return not (has_label and self._owner(key) in releases)

    def _refusal(self, key: Key) -> Finding:
        owner = self._owner(key)
        state = "lacks the label or the annotations of the release"
        if owner and owner not in self._installed[self.change.origins[key].chart]:
            state = "belongs to another release"

        text = f"Helm refuses the upgrade: the object already exists, and {state}"
        unless = "" if self.base else "it may be in the release already, which --base DIR shows"
        return harmful(key, text, "not-in-release", unless=unless, remedy=_ADOPT)


def _outlives_pruning(hook: Object) -> bool:
    """Whether a hook exists after the upgrade, although Helm prunes the object with its name."""
    annotations = annotations_of(hook)
    events = {event.strip() for event in annotations[_HOOK].split(",")}
    if "post-upgrade" in events:
        return True

    # Helm reads the policy from the live object, which this hook has replaced by then.
    return "pre-upgrade" in events and annotations.get("helm.sh/resource-policy") == "keep"

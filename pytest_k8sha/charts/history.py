"""What happened to a release in each step. The checks judge this, and send no requests themselves."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.charts.rendering import Rendering
from pytest_k8sha.charts.steps import ReleaseStep, StepName
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed, one_line, plural_of
from pytest_k8sha.results import chart_versions

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from pytest_k8sha.charts.case import UpgradeCase
    from pytest_k8sha.charts.real_pods.observations import Observation
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass
class History:
    """All that was observed for one chart with one values file."""

    case: UpgradeCase
    helm_version: str
    is_simulated: bool
    mask: Callable[[str], str] = str
    """Masks the release's secrets in a text from Helm or the cluster."""
    steps: list[ReleaseStep] = field(default_factory=list)
    namespaces: list[str] = field(default_factory=list)
    old: Rendering = field(default_factory=lambda: Rendering([]))
    """Rendered only if a check needs it."""
    new: Rendering = field(default_factory=lambda: Rendering([]))
    new_again: Rendering = field(default_factory=lambda: Rendering([]))
    definitions: dict[Key, Object | None] = field(default_factory=dict, repr=False)
    """What the cluster has, after the upgrade, of each definition that has changed in crds/."""
    placeholders: list[str] = field(default_factory=list)
    """The kinds of other projects for which a definition without a schema was created, as ``KIND.GROUP``."""
    observations: list[Observation] = field(default_factory=list)
    """On real nodes: the requests, the data and the managed workloads in the upgrade and the rollback."""
    error: str = ""
    """What ended the steps early, other than a failure of Helm."""
    rejects_old_values: bool = False
    """Whether the new version refuses the old values on purpose, before it changes anything."""

    def step(self, name: StepName) -> ReleaseStep | None:
        return next((step for step in self.steps if step.name is name), None)

    def completed(self, *names: StepName) -> list[ReleaseStep]:
        """Returns those of the steps that Helm completed. After a failed upgrade, a rollback shows nothing new."""
        upgrade = self.step(StepName.UPGRADE)
        if upgrade and not upgrade.succeeded:
            names = tuple(name for name in names if name is not StepName.ROLLBACK)
        return [step for step in self.steps if step.name in names and step.succeeded]

    @property
    def why_not_upgraded(self) -> str:
        """Why there is no result of an upgrade; empty if there is one."""
        if self.completed(StepName.UPGRADE):
            return ""
        if self.case.old is None:
            return f"there is nothing to upgrade from: {self.case.why_no_old}"
        if self.rejects_old_values:
            return "the new version rejects these values, and changes nothing"
        if self.step(StepName.UPGRADE):
            return "the upgrade failed"
        return "the old version could not be installed"

    def stable(self, text: str) -> str:
        """Replaces the random name of the namespace with that of the release, so that exceptions match in each run."""
        for namespace in self.namespaces:
            text = text.replace(namespace, self.case.release)
        return text

    def names(self, keys: Iterable[Key]) -> str:
        """Returns a short list, such as ``Deployments api, web; Secret login``."""
        parts = []
        for kind, names in grouped((key.kind, key.name) for key in keys).items():
            noun = plural_of(kind) if len(names) > 1 else kind
            parts.append(f"{noun} {listed(names)}")
        return self.stable("; ".join(parts))

    def ref(self, key: Key | None) -> ObjectRef:
        """Returns the object of a finding. Without a key, that is the release."""
        if key is None:
            return ObjectRef.for_name(self.case.release, "Release")
        return replace(key.ref, name=self.stable(key.name), namespace=self.stable(key.namespace))

    def failed(self, key: Key | None, text: str, code: str, remedy: str = "") -> Finding:
        code = self.stable(code)
        return Finding.failed(
            self.ref(key),
            self._seen(text),
            code=code,
            remedy=self.stable(remedy),
            related=[self._versions],
        )

    def inconclusive(self, key: Key | None, text: str, code: str) -> Finding:
        return Finding.inconclusive(
            self.ref(key), self._seen(text), code=code, related=[self._versions]
        )

    def skipped(self, key: Key | None, text: str) -> Finding:
        return Finding.skipped(self.ref(key), self._seen(text))

    def passed(self, key: Key | None, text: str) -> Finding:
        return Finding.passed(self.ref(key), self._seen(text))

    @property
    def _versions(self) -> ObjectRef:
        return ObjectRef.for_name(self.case.versions, chart_versions.KIND)

    def _seen(self, text: str) -> str:
        if self.case.values_name not in text:
            text = f"with {self.case.values_name}, {text}"
        return one_line(self.stable(text))

"""Validates a Chaos Mesh manifest, limits its duration, and pins its targets before it is created."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.experiments.faults.chaos_mesh.duration import fault_duration
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import (
    API_VERSION,
    NODE,
    POD_KINDS,
    EmbeddedExperiment,
    parts,
    started_object,
    templates,
)

if TYPE_CHECKING:
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec, Measure

HOSTS = {"Schedule", "Workflow"}
ONLY = "schedule"
"""The name of the single template in the Workflow that wraps a Schedule."""

MARGIN = 30.0
"""Seconds added to the duration, beyond the hold time and ``proveWithin``. The duration counts from the object's
creation, and Chaos Mesh should end the fault only if the k8sha process has died."""


@dataclass(frozen=True)
class MeshObject:
    """The object to create for the experiment spec ``order``.

    If a Schedule would not fire within ``proveWithin``, its embedded experiment is run once instead. The same applies
    to a Workflow in a Schedule, which cannot be given a deadline, because a Workflow cannot contain it.
    """

    order: ExperimentSpec
    object: dict[str, Any]
    once: str = ""
    """Explains why the embedded experiment is run instead of its Schedule. Empty if the manifest is run as it is."""

    @classmethod
    def of(cls, order: ExperimentSpec) -> MeshObject:
        """Returns the object to create for an experiment spec.

        Raises `UsageError` if the spec has no Chaos Mesh manifest, or one that cannot be run.
        """
        block = order.spec.manifest
        if block is None or block.object.get("apiVersion") != API_VERSION:
            raise UsageError(
                f"{order.name} contains no object of {API_VERSION}", value=order.spec.block
            )

        manifest, once = _object_to_run(order, block.object)
        unsupported = [part.kind for part in parts(manifest) if part.kind not in POD_KINDS]
        if unsupported or not parts(manifest):
            kinds = ", ".join(unsupported) or str(manifest.get("kind"))
            problem = f"{order.name}: {kinds} acts on no pod, so its effect cannot be verified"
            raise UsageError(problem, allowed=POD_KINDS)

        if block.count is not None or block.percent is not None:
            problem = f"{order.name}: the manifest sets the number of targets, so count and percent would be ignored"
            raise UsageError(
                problem, remedy="write mode: fixed or fixed-percent, and value, in the manifest"
            )

        remote = [part.kind for part in parts(manifest) if part.spec.get("remoteCluster")]
        if remote:
            problem = f"{order.name}: its {remote[0]} acts on another cluster (remoteCluster), which is not observed"
            raise UsageError(problem, remedy="run it on that cluster")
        return cls(order, manifest, once)

    @property
    def kind(self) -> str:
        return str(self.object["kind"])

    @property
    def sent(self) -> str:
        """The kind of the object that is created (see `bounded`)."""
        return "Workflow" if self.kind == "Schedule" else self.kind

    @property
    def namespace(self) -> str:
        return str(self.object["metadata"].get("namespace") or "default")

    @property
    def parts(self) -> list[EmbeddedExperiment]:
        return parts(self.object)

    @property
    def measure(self) -> Measure | None:
        """The user's command for verifying the effect, if there is one."""
        if not self.order.spec.manifest:
            return None
        return self.order.spec.manifest.measure

    @property
    def starts(self) -> tuple[str, ...]:
        """The kinds of the child objects that it may create."""
        if self.kind not in HOSTS:
            return ()
        return tuple(sorted({"Schedule", NODE, *(part.kind for part in self.parts)}))

    @property
    def lasts(self) -> bool:
        """Whether the fault persists until it is undone. The faults of a Schedule or Workflow are intermittent."""
        return self.kind not in HOSTS and not all(part.one_shot for part in self.parts)

    def bounded(self) -> MeshObject:
        """Returns a copy that ends by itself, even if the k8sha process dies.

        An experiment gets a duration, or a longer one if it would end during the hold. A Workflow gets a deadline on
        its entry. A Schedule cannot end, so it is wrapped in a Workflow.

        Raises `UsageError` if the duration is shorter than the hold, or if the experiment in a Schedule has none.
        """
        spec = self.order.spec
        length = fault_duration(self.object) if self.kind == "Workflow" else None
        if length is not None and length / go_durations.SECOND < spec.hold:
            raise UsageError(
                f"{self.order.name}: its Workflow would end its faults "
                f"{text_of(length / go_durations.SECOND)} after the last "
                f"has started, but the hold time is {text_of(spec.hold)}",
                remedy="give its templates longer deadlines",
            )

        for part in self.parts:
            text = part.spec.get("duration")
            if part.one_shot or part.host == "Workflow":
                # A Workflow rejects durations; the deadline of its entry template ends all child faults.
                continue

            if text is None and part.host:
                raise UsageError(
                    f"{self.order.name}: the {part.kind} of its {part.host} has no duration, so it would last forever",
                    remedy="set duration in the embedded experiment",
                )
            if text is None:
                continue

            length = go_durations.parse(str(text))
            if length is None or length <= 0:
                problem = (
                    f"{self.order.name}: the duration is invalid, so the fault would never end"
                )
                raise UsageError(problem, value=text, remedy="write 90s")

            if not part.host and length / go_durations.SECOND < spec.hold:
                raise UsageError(
                    f"{self.order.name}: Chaos Mesh would end the fault before the hold of {spec.hold:g} s is over",
                    value=text,
                    remedy=f"write a duration of at least {spec.hold + MARGIN:g}s",
                )

        changed = copy.deepcopy(self.object)
        min_seconds = max(1, round(self.order.longest_hold + spec.prove_within + MARGIN))
        min_duration = f"{min_seconds}s"
        for part in parts(changed):
            duration = go_durations.parse(str(part.spec.get("duration"))) or 0
            if not part.host and not part.one_shot and duration < min_seconds * go_durations.SECOND:
                part.spec["duration"] = min_duration

        if self.kind == "Schedule":
            only = {
                "name": ONLY,
                "templateType": "Schedule",
                "deadline": min_duration,
                "schedule": changed["spec"],
            }
            changed |= {"kind": "Workflow", "spec": {"entry": ONLY, "templates": [only]}}
        elif self.kind == "Workflow":
            for template in templates(changed["spec"]):
                is_entry = template.get("name") == changed["spec"].get("entry")
                if is_entry and not template.get("deadline"):
                    template["deadline"] = min_duration
        return replace(self, object=changed)

    def pinned(
        self,
        targets: Mapping[int, list[dict[str, Any]]],
        far: Mapping[int, list[dict[str, Any]]] | None = None,
    ) -> MeshObject:
        """Returns a copy whose selectors list pods by name. ``targets`` and ``far`` have the targets and the other side
        of each part, by index."""
        changed = copy.deepcopy(self.object)
        for number, part in enumerate(parts(changed)):
            if part.stable:
                _pin_selector(part.spec, targets[number], self.namespace)
                if part.far is not None and far and far.get(number):
                    _pin_selector(part.far, far[number], self.namespace)
        return replace(self, object=changed)


def _object_to_run(
    experiment: ExperimentSpec, manifest: dict[str, Any]
) -> tuple[dict[str, Any], str]:
    """Returns the object to run, and the reason if that is only part of the manifest."""
    inner = started_object(manifest) if manifest.get("kind") == "Schedule" else None
    text = manifest["spec"].get("schedule") if inner is not None else None
    if inner is None or not isinstance(text, str):
        return manifest, ""

    try:
        interval = cron.parse(text).interval / go_durations.SECOND
    except cron.CronError as error:
        raise UsageError(
            f"{experiment.name}: cannot parse its schedule: {error}", value=text
        ) from error

    if inner["kind"] != "Workflow" and interval <= experiment.spec.prove_within:
        return manifest, ""

    return (
        inner,
        f"the Schedule fires every {text_of(interval)}; its experiment is run once, immediately",
    )


def _pin_selector(holder: dict[str, Any], pods: list[dict[str, Any]], namespace: str) -> None:
    """Makes a selector match exactly these pods. For an empty list it names the object's ``namespace``, because Chaos
    Mesh would otherwise select every pod."""
    names = grouped((pod["metadata"]["namespace"], pod["metadata"]["name"]) for pod in pods)
    if not names:
        names = {namespace: []}
    holder["selector"] = {"namespaces": sorted(names), "pods": names}
    holder["mode"] = "all"
    holder.pop("value", None)

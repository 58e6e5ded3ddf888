"""A workload's data survives the replacement of its pod. The check writes a marker file into the data directory,
deletes the pod, and reads the marker from the replacement."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import asdict
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.pod_loss import (
    PodTarget,
    choose_targets,
    experiment,
    lose_pods,
    report_untouched,
)
from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import MARK
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.kubernetes.containers import volume_at, volume_mounts
from pytest_k8sha.core.kubernetes.selectors import required_labels
from pytest_k8sha.core.kubernetes.storage import claim_template_names
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.faults.trial import trial
from pytest_k8sha.experiments.probes.cluster_health.state_recorder import StateRecorder
from pytest_k8sha.experiments.writes.marker_files import READ, WRITE, DataFolder, remove_marker

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload

DATA_ANNOTATION = "k8sha.dev/data"
"""The pod template annotation that names the workload's data directory. Without it, every mount path of a
PersistentVolumeClaim is tested."""

CLAIM = "persistentVolumeClaim"


def places(workload: Workload) -> Iterator[DataFolder]:
    """Yields the data directories of a workload, from its annotation or else from the mounts of its claims."""
    volume_types = _volume_types(workload)
    containers = workload.containers

    folders = []
    annotated = workload.annotations.get(DATA_ANNOTATION, "").rstrip("/")
    if annotated:
        mounting = [container for container in containers if volume_at(container, annotated)]
        folders.append(((mounting or containers)[0], annotated))
    else:
        for container in containers:
            for mount in volume_mounts([container]):
                if volume_types.get(mount["name"]) == CLAIM:
                    folders.append((container, mount["mountPath"].rstrip("/")))

    selector = required_labels(workload.spec["selector"])
    labels = ",".join(f"{key}={value}" for key, value in selector.items())
    for container, folder in folders:
        volume = volume_at(container, folder)
        backing = f"{volume_types.get(volume)} {volume}" if volume else "the container's own files"
        yield DataFolder(workload.namespace, labels, container["name"], folder, backing)


def _volume_types(workload: Workload) -> dict[str, str]:
    """Returns the type of each volume of the pods, such as emptyDir, by name."""
    types = {}
    for volume in workload.pod.get("volumes") or []:
        # Besides its name, a volume has one field, which is named after its type.
        fields = [key for key in volume if key != "name"]
        types[volume["name"]] = fields[0] if fields else ""

    for name in claim_template_names(workload.spec):
        types[name] = CLAIM
    return types


@check(
    "AVL-VOL-002",
    "The data of a workload is still there after its pod is replaced",
    severity="critical",
    impact="disrupt",
    why="A claim that is not mounted at the data directory stores nothing, and the data is lost with the pod.",
    remedy="First copy the data to the claim, because the change restarts the pod. Then mount the claim at the "
    "directory that the workload writes to.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "data-lost-with-pod",
            "maintenance",
            "{object} did not get the data back after a pod was replaced",
        )
    ],
    tags=["data-without-claim"],
)
def check_data_persistence(
    cluster: Cluster, current_inventory: Inventory, thresholds: Thresholds, judge: Judge
) -> None:
    """The check writes a small file into a workload's data directory, deletes the pod, and reads the
    file in the new pod. The data directory is the mount path of a claim, or the value of the pod
    template annotation `k8sha.dev/data`. The container needs a shell. The file is recorded in the
    journal and removed afterwards.

    A node-local volume binds its pod to that node. The check does not test that a claim survives
    the loss of its node.
    """
    threshold = thresholds["storage"]
    with_data = [workload for workload in current_inventory.scalable if any(places(workload))]
    if not with_data:
        raise NotEvaluated(
            f"no workload has a claim, or names its data directory in the annotation {DATA_ANNOTATION}"
        )

    candidates = []
    for target in choose_targets(current_inventory):
        candidates += [(target, location) for location in places(target.workload)]
    report_untouched(judge, with_data, [target for target, _ in candidates])
    if candidates:
        _replace_pods(cluster, judge, candidates, threshold)


def _replace_pods(
    cluster: Cluster,
    judge: Judge,
    candidates: list[tuple[PodTarget, DataFolder]],
    threshold: TrialThreshold,
) -> None:
    """Writes a marker into each folder, deletes its pod, and looks for the marker in the replacement."""
    marker = nonce("k8sha-mark")
    with trial() as run, StateRecorder(cluster) as recorder:
        marked = []
        for target, location in candidates:
            if _write_marker(cluster, judge, run, target, location, marker):
                marked.append((target, location))
        if not marked:
            return

        # A pod with several data directories is deleted once.
        deleted = list(dict.fromkeys(target for target, _ in marked))
        before = recorder.last
        removal = experiment(cluster, "data", "delete", deleted, threshold)
        deleted = lose_pods(run, judge, recorder, deleted, removal)

        for target, location in marked:
            if target not in deleted:
                continue

            ready = recorder.last.ready(target.workload)
            replacements = [pod.name for pod in ready if pod.uid not in before.pods]
            if replacements:
                _judge_marker(cluster, judge, target, location, replacements[0], marker)
            else:
                _report_not_replaced(judge, target, recorder, threshold)


def _report_not_replaced(
    judge: Judge, target: PodTarget, recorder: StateRecorder, threshold: TrialThreshold
) -> None:
    problem = f"{target.name} was deleted, and no replacement became ready"
    troubles = recorder.last.troubles(target.workload)
    if troubles:
        problem = f"{problem}: {troubles}"

    judge.failed(
        target.workload,
        seen=problem,
        rule=f"a replacement pod is ready and reads the data within {threshold.within:g} s ({threshold.source})",
        remedy="see the events of the new pod: its volume may be attached elsewhere, or be local to one node",
        code="pod-not-replaced",
    )


def _write_marker(
    cluster: Cluster,
    judge: Judge,
    stack: ExitStack,
    target: PodTarget,
    location: DataFolder,
    marker: str,
) -> bool:
    """Records the marker's removal in the journal, then writes the marker. Returns False if the write fails."""
    undo_entry: Object = {"of": MARK, "place": asdict(location), "word": marker}
    subject = f"{target.workload}: {location.folder}"
    entry_id = undo.begin(cluster, subject, undo_spec=undo_entry)

    def clean_up() -> None:
        try:
            remove_marker(cluster, undo_entry)
        except (Inconclusive, RequestError) as error:
            reason = f"the marker file .{marker} was not removed: {error}"
            judge.inconclusive(subject, reason, about=target.workload)
        else:
            undo.end(cluster, entry_id)

    try:
        location.run(cluster, target.name, WRITE, marker)
    except (Inconclusive, RequestError) as error:
        judge.inconclusive(target.workload, f"could not write to its data directory: {error}")
        try:
            with suppress(Inconclusive):  # if no command can run, nothing was written
                # A lost response or a partial write may have left it.
                remove_marker(cluster, undo_entry)
        except RequestError:
            return False  # the journal keeps the entry

        undo.end(cluster, entry_id)
        return False

    stack.callback(clean_up)
    return True


def _judge_marker(
    cluster: Cluster, judge: Judge, target: PodTarget, location: DataFolder, new: str, marker: str
) -> None:
    """Checks that the replacement pod, ``new``, can read the marker."""
    try:
        content = location.run(cluster, new, READ, marker)
    except (Inconclusive, RequestError) as error:
        judge.inconclusive(target.workload, str(error))
        return
    judge.that(
        content == marker,
        target.workload,
        seen=f"the file that {target.name} wrote to {location.folder} is "
        f"{'present' if content == marker else 'missing'} in {new}; "
        f"that directory is on {location.lies}",
        rule="data that a pod wrote is available to its replacement",
        remedy="first copy the data to the claim, because the change restarts the pod and an emptyDir and the "
        "container's own files are lost with it; then mount the claim at the data directory",
        code="data-not-persisted",
    )

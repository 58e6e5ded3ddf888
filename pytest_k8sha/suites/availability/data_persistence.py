"""A workload's data survives the replacement of its pod. The check writes a marker file into the data directory,
deletes the pod, and reads the marker from the replacement."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters import undo
from pytest_k8sha.clusters.kube.execute import execute
from pytest_k8sha.clusters.kube.selectors import required_labels
from pytest_k8sha.clusters.undo_names import MARK
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.model import nonce
from pytest_k8sha.faults.probes.state_recorder import StateRecorder
from pytest_k8sha.rules.catalogue import Cause, check
from pytest_k8sha.suites.availability import control_sets
from pytest_k8sha.suites.availability.pod_loss import (
    PodTarget,
    await_replicas,
    choose_targets,
    confirmed_targets,
    experiment,
    report_untouched,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.faults.probes.traffic_thresholds import Thresholds, TrialThreshold
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.workloads.model import Inventory, Object, Workload

DATA_ANNOTATION = "k8sha.dev/data"
"""The pod template annotation that names the workload's data directory. Without it, every mount path of a
PersistentVolumeClaim is tested."""

CLAIM = "persistentVolumeClaim"

WRITE, READ, REMOVE = 'printf %s "$1" > "$2"', '[ ! -e "$2" ] || cat < "$2"', 'rm -f -- "$2"'
"""Scripts for the container's own shell. ``$1`` is the marker and ``$2`` the file."""


@dataclass(frozen=True)
class DataFolder:
    """A data directory in a container of a workload's pods. ``lies`` describes the volume that backs it."""

    namespace: str
    labels: str
    container: str
    folder: str
    lies: str

    def run(self, cluster: Cluster, pod: str, script: str, marker: str) -> str:
        """Returns the output of a script in one pod. Raises `Inconclusive` if it fails, or there is no shell."""
        command = ["sh", "-c", script, "sh", marker, f"{self.folder}/.{marker}"]
        try:
            result = execute(cluster.client, pod, self.namespace, command, container=self.container)
        except ApiError as error:
            raise Inconclusive(
                f"no command can be run in {self.container} of {pod}: {error.message[:200]}"
            ) from error

        if result.code:
            raise Inconclusive(
                f"{self.folder} in {self.container} of {pod}: {result.stderr.strip()[:200]}"
            )
        return result.stdout


def places(workload: Workload) -> Iterator[DataFolder]:
    """Yields the data directories of a workload, from its annotation or else from the mounts of its claims."""
    volumes = {
        v["name"]: next((k for k in v if k != "name"), "")
        for v in workload.pod.get("volumes") or []
    }
    volumes |= {
        t["metadata"]["name"]: CLAIM for t in workload.spec.get("volumeClaimTemplates") or []
    }
    mounted = {
        c["name"]: {m["mountPath"].rstrip("/"): m["name"] for m in c.get("volumeMounts") or []}
        for c in workload.containers
    }
    annotated = workload.annotations.get(DATA_ANNOTATION, "").rstrip("/")
    if annotated:
        holders = [
            name
            for name, mounts in mounted.items()
            if any(_below(annotated, path) for path in mounts)
        ]
        folders = [((holders or [*mounted])[0], annotated)]
    else:
        folders = [
            (c, path)
            for c, mounts in mounted.items()
            for path, v in mounts.items()
            if volumes.get(v) == CLAIM
        ]

    labels = ",".join(f"{k}={v}" for k, v in required_labels(workload.spec["selector"]).items())
    for container, folder in folders:
        mounts = mounted[container]
        mount = max((path for path in mounts if _below(folder, path)), key=len, default=None)
        volume = (
            "the container's own files"
            if mount is None
            else f"{volumes.get(mounts[mount])} {mounts[mount]}"
        )
        yield DataFolder(workload.namespace, labels, container, folder, volume)


def _below(folder: str, path: str) -> bool:
    return f"{folder}/".startswith(f"{path}/")


def remove_marker(cluster: Cluster, undo_entry: Mapping[str, Any]) -> None:
    """Removes a marker from every pod that may have it, given the journal entry of `undo.begin`. Idempotent."""
    location = DataFolder(**undo_entry["place"])
    for pod in cluster.resource("v1", "Pod").list(location.namespace, labels=location.labels):
        if (pod.get("status") or {}).get("phase") == "Running" and not pod["metadata"].get(
            "deletionTimestamp"
        ):
            location.run(cluster, pod["metadata"]["name"], REMOVE, str(undo_entry["word"]))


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
)
def check_data_persistence(
    cluster: Cluster, present: Inventory, demands: Thresholds, judge: Judge
) -> None:
    """The check writes a small file into a workload's data directory, deletes the pod, and reads the
    file in the new pod. The data directory is the mount path of a claim, or the value of the pod
    template annotation `k8sha.dev/data`. The container needs a shell. The file is recorded in the
    journal and removed afterwards.

    A node-local volume binds its pod to that node. The check does not test that a claim survives
    the loss of its node.
    """
    check_data_after_restart(cluster, judge, present, demands["storage"])


def check_data_after_restart(
    cluster: Cluster, judge: Judge, inventory: Inventory, threshold: TrialThreshold
) -> None:
    """Deletes one pod of each workload that has data, and checks that the replacement can read what the pod wrote.

    Raises `NotEvaluated` if no workload has data.
    """
    with_data = [workload for workload in inventory.scalable if any(places(workload))]
    if not with_data:
        raise NotEvaluated(
            f"no workload has a claim, or names its data directory in the annotation {DATA_ANNOTATION}"
        )

    candidates = [
        (target, location)
        for target in choose_targets(inventory)
        for location in places(target.workload)
    ]
    report_untouched(judge, with_data, [target for target, _ in candidates])
    if not candidates:
        return

    marker = nonce("k8sha-mark")
    with ExitStack() as stack, StateRecorder(cluster) as recorder:
        write_marker = partial(_write_marker, cluster, judge, stack)
        marked = [
            (target, location)
            for target, location in candidates
            if write_marker(target, location, marker)
        ]
        deleted = list({id(target): target for target, _ in marked}.values())
        if not deleted:
            return

        before = recorder.last
        for target in deleted:
            target.record_pod(before)

        removal = experiment(cluster, "data", "delete", deleted, threshold)
        with removal.judged(judge):
            deleted = confirmed_targets(judge, deleted, removal.report.targets)
            await_replicas(recorder, deleted, "delete", threshold.within)

        for target, location in marked:
            if target not in deleted:
                continue

            new = [
                pod.name
                for pod in recorder.last.ready(target.workload)
                if pod.uid not in before.pods
            ]
            if new:
                _judge(cluster, judge, target, location, new[0], marker)
                continue

            reasons = "; ".join(
                sorted({pod.trouble for pod in recorder.last.of(target.workload) if pod.trouble})
            )
            problem = f"{target.name} was deleted, and no replacement became ready{': ' if reasons else ''}{reasons}"
            rule = f"a replacement pod is ready and reads the data within {threshold.within:g} s ({threshold.source})"
            remedy = "see the events of the new pod: its volume may be attached elsewhere, or be local to one node"
            judge.failed(
                target.workload, seen=problem, rule=rule, remedy=remedy, code="pod-not-replaced"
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
    entry_id = undo.begin(cluster, subject, way=undo_entry)

    def clean_up() -> None:
        try:
            remove_marker(cluster, undo_entry)
        except (Inconclusive, RequestError) as error:
            judge.inconclusive(
                subject,
                f"the marker file .{marker} was not removed: {error}",
                about=target.workload,
            )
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


def _judge(
    cluster: Cluster, judge: Judge, target: PodTarget, location: DataFolder, new: str, marker: str
) -> None:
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

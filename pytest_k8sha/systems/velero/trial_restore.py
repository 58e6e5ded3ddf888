"""Trial restores with Velero, into scratch namespaces or into a new cluster, compared object by object."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.clusters.cleanup.volume_cleanup import release_all
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.local import sealing
from pytest_k8sha.core.catalogue.tags import FaultTrial
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.experiments.backups.isolation import kinds, startup_delay
from pytest_k8sha.experiments.backups.isolation.namespaces import (
    POSSIBLE_CAUSE,
    SUBJECT,
    RestoreIsolation,
)
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.experiments.backups.manifests import completeness
from pytest_k8sha.experiments.backups.outcome.waiting import await_outcome
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import in_time
from pytest_k8sha.extension import (
    Cause,
    Inconclusive,
    Judge,
    K8shaError,
    check,
)
from pytest_k8sha.systems.velero import (
    expected,
    hooks,
    modifiers,
    private_store,
    restore_request,
    restore_scope,
    restored_claims,
    server,
    volumes,
)
from pytest_k8sha.systems.velero.archive import API, Stored
from pytest_k8sha.systems.velero.restore_scope import CLAIMS, VOLUMES

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.extension import ConnectedCluster, Object
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

_ALLOW_HINT = "`allow` under `velero` in the restore plan adds rules to it"
_ISOLATION_DOUBT = f"{POSSIBLE_CAUSE}; {_ALLOW_HINT}"


@check(
    "RST-VEL-003",
    "Velero restores its backup into scratch namespaces, object by object, and volumes with their files",
    severity="critical",
    impact="disrupt",
    why="Velero counts every object that it visited as restored; a rejected or skipped one is only logged, and an "
    "empty volume is not reported at all.",
    remedy="Read the log of the restore. Check that admission accepts the object, and that its kind is "
    "installed.",
    controls=RESTORE,
    causes=[
        Cause(
            "velero-restore-fails",
            "loss",
            "The Velero backup of {object} does not restore completely",
            object="cluster",
        )
    ],
    tags=["real-restore"],
    trial=FaultTrial("restore"),
)
def check_restore(
    cluster: ConnectedCluster,
    velero_backup: Stored,
    velero_plan: VeleroPlan,
    restore_plan: Plan,
    judge: Judge,
) -> None:
    """To calculate the expected objects, the check applies the namespace mapping and the resource
    modifiers itself. The restored application really starts, alongside the original and with its
    Secrets.

    - Only kinds that are [known to have no outside effect](backups.md#what-a-test-restore-takes) are
      restored, and the others are named. `allowKinds` in the plan adds kinds. The pod of a Job that
      is left out receives the files of its volumes, but its containers do not run.
    - The pods are [isolated](backups.md#how-the-pods-are-isolated) before they start, and stopped
      before their NetworkPolicy is deleted. If that cannot be shown, nothing is restored, and the
      check is inconclusive. `allow` in the plan adds rules to the policy, and `isolated: false`
      turns the isolation off.
    - Each claim must bind, each workload must have as many ready pods as at the time of the backup,
      and each Service that selects them must get an endpoint. A pod that has no room next to the
      original, or that is scheduled but does not become ready, is inconclusive.
    - A claim is restored only if the restore creates a new volume for it. Otherwise it could bind
      to the application's own disk.
    - On clusters that run pods, each volume is compared with its source, file by file. A file that
      has not changed since the backup started must have the same content, mode, owner and
      modification time. The restored application may rewrite fewer than half of these files, and
      must leave none empty. Otherwise the check is inconclusive. Restore hooks must not fail. Under
      isolation, a failed hook is inconclusive, since it may need a blocked connection.

    The result is inconclusive for a volume that was saved as a disk snapshot. Velero's status is
    the only evidence for it, because a test restore creates no volume from it and does not touch
    the cluster's disks.

    Resource modifiers with strategic patches, copies or moves are rejected, because k8sha does not
    calculate their result. Velero keeps the log of a test restore in the bucket until the test
    ends, even with `accessMode: ReadOnly`.
    """
    in_time(judge, restores(judge, cluster, velero_backup, velero_plan), restore_plan.objectives)


def restores(
    judge: Judge,
    cluster: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    source: ConnectedCluster | None = None,
) -> Interval:
    """Restores into scratch namespaces with the cluster's own Velero, and returns the duration in seconds.

    Checks that each backed-up object of the plan's namespaces is restored unchanged, that volumes contain their
    files, and that no hook failed. Velero's own status is reported, but is not enough to pass. Objects that
    may have effects outside their namespace are excluded; the other workloads do start.

    ``source`` is the cluster that was backed up, if it is a different one.
    """
    expected.control_namespaces(judge, stored, plan)
    rules = modifiers.load(plan.modifiers) if plan.modifiers else None
    candidates = _candidates(stored, plan, rules)
    left_out = kinds.left_out(candidates, plan.allow_kinds, isolated=plan.isolated)
    excluded = restore_scope.excluded_resources(left_out, stored.resources)
    excluded |= _excluded_by_plan(stored, plan)
    disks = [key for key in volumes.on_disks(stored) if key.namespace in plan.namespaces]
    if disks:
        # The volume would be a new cloud disk or the application's own, and be deleted with the namespace.
        reason = "a trial restore in the same cluster skips the application's disks"
        excluded |= {VOLUMES: reason, CLAIMS: reason}
        for key in disks:
            judge.inconclusive(
                f"{key}: files",
                "its disk was skipped, so the restore of its files was not tested",
                about=key,
            )
    if source:
        restore_request.await_backup(cluster, stored, plan)
        if sealing.is_local(cluster.state):
            sealing.seal(cluster.state)

    mapping = {name: cluster.create_namespace("k8sha-restore") for name in plan.namespaces}
    judge.table(
        "namespaces",
        [{"namespace": name, "restored as": scratch} for name, scratch in mapping.items()],
    )
    spec = {
        "includedNamespaces": plan.namespaces,
        "namespaceMapping": mapping,
        **restore_scope.filters([stored.resources[key] for key in candidates], excluded),
    }
    opt_out = "set `isolated: false` under `velero` in the restore plan"
    isolation = RestoreIsolation(cluster, list(mapping.values()), opt_out, plan.allow, _ALLOW_HINT)
    files = Judge()
    own_rules = restore_scope.idle_rules(cluster, candidates, left_out)
    try:
        if plan.isolated:
            isolation.begin(
                {k: o for k, o in candidates.items() if stored.resources[k] not in excluded}
            )
            if isolation.runs_pods:
                own_rules += restore_scope.delay_rules(candidates, isolation.delay_container)
        else:
            judge.skipped(SUBJECT, "the restore plan turns it off")

        with restore_request.restored(
            cluster, stored, plan, spec, more_rules=own_rules
        ) as velero_status:
            live, unlisted = backups.inventory(cluster)
            restored, omitted = _outcome_subjects(stored, live, excluded, mapping)
            outcome = await_outcome(
                cluster,
                restored,
                omitted=omitted,
                simulate=bool(source),
                beside_original=not source,
            )
            if plan.isolated:
                judge.add([isolation.finding()])
                outcome = [isolation.with_advice(finding) for finding in outcome]

            if CLAIMS not in excluded:
                volumes.judge_restored_files(
                    files, source or cluster, cluster, stored, plan, mapping
                )
                judge.add(files.findings)
    finally:
        try:
            isolation.stop_pods()
        except K8shaError as error:
            judge.inconclusive(SUBJECT, f"they may have outlived their NetworkPolicy: {error}")

        for name in mapping.values():
            # The run's cleanup deletes any remaining namespace and its disks.
            with suppress(K8shaError):
                release_all(cluster.client, name)
                cluster.delete_namespace(name, wait=False)

    restorable = _without(judge, stored, excluded, plan.namespaces, left_out)
    mapped = expected.expected_objects(restorable, mapping, rules)
    expected_objects = {
        key: obj for key, obj in mapped.items() if key.namespace in mapping.values()
    }
    for name, scratch in mapping.items():
        is_restored = any(key.namespace == scratch for key in expected_objects)
        judge.control(is_restored, f"the restore takes an object of namespace {name}")

    pods = [
        obj
        for key, obj in restorable.objects.items()
        if key.kind == "Pod" and key.namespace in plan.namespaces
    ]
    doubt = _ISOLATION_DOUBT if plan.isolated else ""
    hooks.judge_restore_hooks(judge, cluster, pods, velero_status, doubt)
    _report_comparison(judge, expected_objects, live, unlisted, velero_status)
    judge.add(outcome)

    elapsed = restore_duration(velero_status)
    results = restored_claims.results(files.findings, outcome, mapping)
    restored_claims.record(judge, (source or cluster).name, stored, results, elapsed.hi)
    return elapsed


def _candidates(
    stored: Stored, plan: VeleroPlan, rules: modifiers.Modifiers | None
) -> dict[Key, Object]:
    """Returns the objects of the plan's namespaces as Velero would create them, including the pods of controllers."""
    objects = {}
    for key, obj in stored.objects.items():
        if key.namespace in plan.namespaces:
            objects[key] = rules.applied(obj, stored.resources[key]) if rules else obj
    return objects


def _excluded_by_plan(stored: Stored, plan: VeleroPlan) -> dict[str, str]:
    """Returns the resources of a backup whose kind the plan excludes, each with the reason."""
    keys = [key for key in stored.objects if key.kind in plan.excluded]
    return {stored.resources[key]: "the plan excludes its kind" for key in keys}


def _outcome_subjects(
    stored: Stored,
    live: Collection[Key],
    excluded: Collection[str],
    mapping: Mapping[str, str],
) -> tuple[dict[Key, Any], set[Key]]:
    """Returns the archive's objects that were restored, and the keys of those that were ``excluded``. ``mapping`` has
    the restored namespaces with their new names. The comparison reports the objects that are missing."""
    restored = {}
    omitted = set()
    for original, obj in stored.objects.items():
        if original.namespace and original.namespace not in mapping:
            continue

        key = replace(original, namespace=mapping.get(original.namespace, ""))
        if key in live and not expected.unrestored_reason(obj):
            restored[key] = obj
        elif key not in live and stored.resources[original] in excluded:
            omitted.add(key)
    return restored, omitted


@check(
    "RST-VEL-006",
    "Velero restores its backup into another cluster, object by object",
    severity="critical",
    impact="observe",
    why="When a cluster is lost, so are its definitions, classes and roles; a restore into the same cluster does not "
    "show that they are missing.",
    remedy="Include what the object needs in the backup, or create it in the other cluster before the restore.",
    controls=RESTORE,
    causes=[Cause("velero-restore-fails")],
    tags=["real-restore"],
    trial=FaultTrial("restore"),
)
def check_restore_elsewhere(
    other_cluster: ConnectedCluster,
    cluster: ConnectedCluster,
    velero_backup: Stored,
    velero_plan: VeleroPlan,
    restore_plan: Plan,
    private_folder: Path,
    judge: Judge,
) -> None:
    """With `newCluster`, a Velero server on this machine restores into a new, sealed local cluster. It
    reads a private copy of the backup, so nothing is written to the store. CRDs, classes and roles
    must also be restored. Volumes are simulated, Velero's own objects are skipped, and restore hooks
    are not tested. With `otherCluster`, that cluster's own Velero restores into scratch namespaces,
    which are isolated as in RST-VEL-003.

    In both cases, pods must be admitted and scheduled, and Services must get endpoints. The original
    cluster is only read.

    The server on this machine unpacks the backup in the run's private folder. For the storage
    location of `otherCluster`, `accessMode: ReadOnly` is enough.
    """
    if velero_plan.other_cluster:
        elapsed = restores(judge, other_cluster, velero_backup, velero_plan, source=cluster)
    else:
        folder = private_folder / "velero"
        elapsed = moves(
            judge, other_cluster, velero_backup, velero_plan, folder, cluster.guard.journal
        )
    in_time(judge, elapsed, restore_plan.objectives)


def moves(
    judge: Judge,
    target: ConnectedCluster,
    stored: Stored,
    plan: VeleroPlan,
    folder: Path,
    journal: Journal | None,
) -> Interval:
    """Restores into a new cluster, using a local Velero server. Restores everything in the backup, including
    cluster-scoped objects, except volumes and Velero itself. ``target`` is a cluster of the run; ``folder`` is private.
    Returns the duration in seconds."""
    assert plan.new_cluster is not None  # noqa: S101 - the check is not evaluated without it
    expected.control_namespaces(judge, stored, plan)
    rules = modifiers.load(plan.modifiers) if plan.modifiers else None
    excluded = _excluded_by_plan(stored, plan)
    restorable = expected.expected_objects(_without(judge, stored, excluded), {}, rules)
    expected_objects = {
        key: obj for key, obj in restorable.items() if not _is_part_of_velero(key, plan.namespace)
    }
    if sealing.is_local(target.state):
        sealing.seal(target.state)

    target.apply(manifests.load(plan.new_cluster.apply))
    with (
        private_store.serving(plan.store, stored.name) as store,
        server.running(
            target,
            folder,
            namespace=plan.namespace,
            restores_only=True,
            journal=journal,
            environment=store.environment,
        ) as velero,
    ):
        velero.keep(store.plan, stored.location, read_only=True)
        # This server does not sync backups from the store, so it needs the Backup object to be created for it.
        metadata = {"name": stored.name, "labels": stored.labels}
        about = {"metadata": metadata, "spec": stored.spec, "status": stored.status}
        target.resource(API, "Backup").apply(about, plan.namespace)
        # Velero's own objects (schedules and storage locations) would take effect immediately. With a namespace filter,
        # cluster-scoped resources must be included explicitly.
        spec = {
            "excludedNamespaces": [plan.namespace],
            "includeClusterResources": True,
            "excludedResources": sorted({VOLUMES, *excluded}),
        }
        with restore_request.restored(target, stored, plan, spec) as velero_status:
            target.client.discovery.forget()  # the restore may have added CRDs
            live, unlisted = backups.inventory(target)

    _report_comparison(judge, expected_objects, live, unlisted, velero_status)

    namespaces = {key.namespace: key.namespace for key in expected_objects}
    restored, omitted = _outcome_subjects(stored, live, {VOLUMES, *excluded}, namespaces)
    judge.add(await_outcome(target, restored, omitted=omitted))
    return restore_duration(velero_status)


def _without(
    judge: Judge,
    stored: Stored,
    left: Mapping[str, str],
    namespaces: Sequence[str] = (),
    own_reasons: Mapping[Key, str] | None = None,
) -> Stored:
    """Returns the backup without the resources in ``left``. Reports each skipped object in ``namespaces`` (default:
    all), with its own reason, or else that of its resource."""
    own_reasons = own_reasons or {}
    skipped = {
        key: left[stored.resources[key]]
        for key in sorted(stored.objects)
        if stored.resources[key] in left
    }
    for key, reason in skipped.items():
        # No restore would bring such an object, so nobody misses it.
        if key in own_reasons and expected.unrestored_reason(stored.objects[key]):
            continue
        if not namespaces or key.namespace in namespaces:
            judge.skipped(key, own_reasons.get(key, reason))
    return replace(
        stored, held={key: obj for key, obj in stored.objects.items() if key not in skipped}
    )


def restore_duration(velero_status: Mapping[str, Any]) -> Interval:
    """Returns the duration of a restore in seconds, from its status timestamps, which have one-second resolution."""
    if not {"startTimestamp", "completionTimestamp"} <= velero_status.keys():
        problem = f"Velero does not report how long its restore took; its phase is {velero_status.get('phase')}"
        raise Inconclusive(problem)
    elapsed = seconds_of(velero_status["completionTimestamp"]) - seconds_of(
        velero_status["startTimestamp"]
    )
    return Interval(elapsed - 1, elapsed + 1).at_least(0.0)


def _is_part_of_velero(key: Key, namespace: str) -> bool:
    """Whether an object is part of Velero itself, which the new cluster has already."""
    if key.kind == "CustomResourceDefinition":
        return key.name.endswith(".velero.io")
    return namespace in {key.namespace, key.name if key.kind == "Namespace" else ""}


def _report_comparison(
    judge: Judge,
    expected_objects: dict[Key, Any],
    live: Mapping[Key, Any],
    unlisted: Mapping[str, str],
    velero_status: Mapping[str, Any],
) -> None:
    """Reports each expected object that is missing or differs in ``live``. ``unlisted`` has the unreadable kinds."""
    judge.control(bool(expected_objects), "the archive holds objects that a restore brings")
    restored = {
        key: expected.comparable(startup_delay.removed(live[key]))
        for key in expected_objects
        if key in live
    }
    comparison = completeness.compare(expected_objects, restored, unlisted)
    errors, warnings = (velero_status.get(key, 0) for key in ("errors", "warnings"))
    phase = f"Velero reports {velero_status.get('phase')}, {errors} errors, {warnings} warnings"
    completeness.report(
        judge, comparison, extra_allowed=True, remedy=f"find out why it was not restored; {phase}"
    )

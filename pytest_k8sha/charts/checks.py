"""The checks of ``k8sha chart`` that also work on simulated nodes. They share one run of each release."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from pytest_k8sha.charts import (
    autoscalers,
    deletions,
    notes,
    placeholders,
    pods,
    refusals,
    repetition,
    settings,
    stale_crds,
)
from pytest_k8sha.charts.steps import StepName
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.results.terminal import releases as tables

if TYPE_CHECKING:
    from pytest_k8sha.charts.history import History
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge


def record(
    judge: Judge,
    history: History,
    findings: Iterable[Finding],
    steps: Iterable[StepName],
    seen: str,
) -> None:
    """Records the first finding of each cause. Without a failure, the release passes if one of ``steps`` completed."""
    steps = tuple(steps)
    distinct: dict[object, Finding] = {}
    for finding in findings:
        distinct.setdefault(
            (finding.subject, finding.verdict, finding.code or finding.seen), finding
        )
    judge.add(distinct.values())

    if history.error:
        judge.add([history.inconclusive(None, f"the test ended early: {history.error}", "error")])
    elif any(finding.is_failed or finding.is_inconclusive for finding in distinct.values()):
        return
    elif history.completed(*steps):
        judge.add([history.passed(None, seen)])
    else:
        judge.add([history.skipped(None, _why_not_completed(history, steps))])


def _why_not_completed(history: History, steps: tuple[StepName, ...]) -> str:
    # These steps need no old version, so the lack of one is not the reason.
    needs_no_upgrade = StepName.NEW_INSTALL in steps or StepName.REPEAT in steps
    install = history.step(StepName.NEW_INSTALL)
    if needs_no_upgrade and install and not history.step(StepName.UPGRADE):
        return (
            "an earlier step failed"
            if install.succeeded
            else "the new version could not be installed"
        )
    return history.why_not_upgraded or "an earlier step failed"


def _record_tables(judge: Judge, histories: list[History]) -> None:
    steps = []
    remarks = []
    for history in histories:
        release = notes.title(history)
        remarks += [
            {"release": release, "note": history.stable(note)} for note in notes.notes(history)
        ]
        for step in history.steps:
            row = {"release": release, "step": str(step.name), "result": notes.result_of(step)}
            steps.append({**row, "seconds": round(step.seconds, 1)})

    if any(history.is_simulated for history in histories):
        remarks.append({"release": tables.ALL, "note": notes.SIMULATED})

    judge.table(tables.STEPS, steps)
    if remarks:
        judge.table(tables.NOTES, remarks)


@check(
    "AVL-REL-001",
    "Helm installs, upgrades, rolls back and uninstalls the release",
    severity="high",
    impact="exercise",
    why="A failed upgrade leaves a mix of old and new objects, and blocks every later change to the release.",
    remedy="Correct the template or the value that the message names.",
    controls=REDUNDANCY,
    causes=[
        Cause("release-refused", "maintenance", "The API server refuses {object}", code="refused"),
        Cause("release-fails", "maintenance", "Helm fails for {object}"),
        Cause(
            "release-hook-fails",
            "maintenance",
            "{object} {is a hook that does|are hooks that do} not succeed",
            code="hook-fails",
        ),
        Cause(
            "release-hook-exists",
            "maintenance",
            "{object} {is a hook|are hooks} that Helm cannot create twice",
            code="hook-exists",
        ),
        Cause(
            "release-not-owner",
            "maintenance",
            "Helm refuses to take over {object}",
            code="not-owned",
        ),
        Cause("release-resets-replicas", code="replicas-set"),
    ],
)
def judge_steps(judge: Judge, release_histories: list[History]) -> None:
    """Installs the old version, upgrades, repeats the upgrade, rolls back, uninstalls, and installs the new one.

    It fails for a step that Helm does not complete, and names the field, the object or the hook. It
    is inconclusive if the old version cannot be installed, a refusal depends on the test cluster, or
    an object moves to an API of another project whose CRD the cluster lacks.

    After a refused upgrade, it deletes the object whose field cannot be changed, or adds the object in Helm's way to
    the release, and upgrades again. It tests no rollback after deleting an object.

    Only Helm 3 refuses a hook that an interrupted upgrade has left. So with Helm 3, if a hook's deletion policy lacks
    `before-hook-creation`, it also kills an upgrade, rolls back and upgrades again. A hook whose pod is refused ends
    its step within seconds.

    If Helm or a guard on `.Capabilities` fails without another project's CRD, the cluster gets a definition without a
    schema, also on kind. A misspelt built-in API fails, and so does an object that moves from a served API to an
    unknown one. A move between two unknown APIs is inconclusive.

    On simulated nodes, hooks succeed and each claim gets a volume. Whether a claim can grow is inconclusive. A load
    balancer gets a host name that does not resolve. The chart's webhooks, CRD conversion and APIServices are validated,
    but never called.
    """
    for history in release_histories:
        seen = "Helm completed its steps."
        if history.rejects_old_values:
            seen = "the chart stops the upgrade on purpose."
        if history.is_simulated:
            seen += f" {notes.SIMULATED}"
        findings = [*refusals.findings(history), *placeholders.findings(history)]
        record(judge, history, findings, StepName, seen)

    _record_tables(judge, release_histories)


@check(
    "AVL-REL-002",
    "An upgrade or a rollback deletes no data, and nothing that is in use",
    severity="critical",
    impact="exercise",
    why="Helm deletes each object that the other version lacks, and reports success.",
    remedy="Keep the object in the chart, or remove the reference to it from the pod template.",
    controls=REDUNDANCY,
    causes=[
        Cause("release-deletes-data", "maintenance", "An upgrade or a rollback deletes {object}"),
        Cause(
            "release-abandons-claim",
            "maintenance",
            "The upgrade leaves the data of {object} behind",
            code="claim-abandoned",
        ),
        Cause(
            "release-deletes-used-object",
            "maintenance",
            "An upgrade or a rollback deletes {object}, which pods need",
            code="used-object-deleted",
        ),
    ],
)
def judge_deletions(judge: Judge, release_histories: list[History]) -> None:
    """Compares the objects before and after each upgrade and the rollback.

    It fails for a deleted claim, CRD, namespace or database, for a deleted object that a pod template
    still names, and for data that a container no longer finds at its path. What an uninstall deletes is only listed.
    After a refused upgrade, it replaces the refused object and upgrades again. It is inconclusive if
    the upgrade still fails.

    It compares each container's volumes, `mountPath`, `subPath` and data directory. If a new image, a setting, an init
    container or a Job may make up for a change, the claim is not evaluated; test that upgrade on kind. A deleted
    CloudNativePG Cluster fails, and other deleted custom resources are not evaluated.
    """
    for history in release_histories:
        seen = "no claim, CRD or used object is deleted"
        record(judge, history, deletions.findings(history), [StepName.UPGRADE], seen)


@check(
    "AVL-REL-003",
    "A repeated upgrade changes no Secret and restarts no pod",
    severity="high",
    impact="exercise",
    why="A regenerated password no longer matches the one in the database, and each deployment restarts the pods.",
    remedy="Read the existing Secret with Helm's lookup function, and generate a value only if it has none. For Argo "
    "CD, which has no lookup, also let users name a Secret of their own.",
    controls=REDUNDANCY,
    causes=[
        Cause("release-regenerates-secret", "maintenance", "An upgrade regenerates {object}"),
        Cause(
            "release-always-restarts",
            "maintenance",
            "Each upgrade restarts {object}, even without a change",
            code="pods-replaced",
        ),
    ],
)
def judge_repetition(judge: Judge, release_histories: list[History]) -> None:
    """Upgrades to the same chart with the same values.

    It fails for a changed Secret or pod template, and for a generated value that only the first
    upgrade replaces. Jobs and hooks may change, except for a Secret that a workload reads.

    The restarts for a new version are only listed. So are the objects that differ when the chart is rendered twice, as
    they would under Argo CD.
    """
    for history in release_histories:
        seen = "its Secrets and pod templates stay the same"
        record(judge, history, repetition.findings(history), [StepName.REPEAT], seen)


@check(
    "AVL-REL-004",
    "The pods of the release are ready after each step",
    severity="high",
    impact="exercise",
    why="Helm reports success when the objects are stored, whether or not their pods can run.",
    remedy="Correct the pod template, or add the object that the finding names to the chart.",
    controls=REDUNDANCY,
    causes=[
        Cause("release-pods-fail", "maintenance", "The pods of {object} cannot run"),
        Cause(
            "release-drops-endpoints",
            "maintenance",
            "{object} {loses its|lose their} endpoints",
            code="endpoints-lost",
        ),
        Cause("release-deletes-used-object", code="used-object-deleted"),
    ],
)
def judge_pods(judge: Judge, release_histories: list[History]) -> None:
    """Waits for each rollout and Job.

    It fails for a pod that is refused, lacks a Secret or ConfigMap, or does not become ready, and
    for a Service that loses its endpoints. It is inconclusive if a pod fits no node of the test
    cluster, needs node labels that the old version does not, or its image cannot be pulled. A simulated
    pod is ready as soon as it has a node.

    Simulated nodes are copied with the labels that a node selector or node affinity needs. A workload is skipped there
    if it needs a missing object that a hook or an operator of the release has the permission to create.

    On real nodes, the step waits until `--timeout` while a slow start could explain a failure. A container without a
    readiness probe must keep running for 5 seconds. A missing permission is named only if the program logs the refusal.
    The result lists the managed workloads that restart within 30 seconds of an operator's rollout; their custom
    resources come from the chart or from `--apply`.
    """
    for history in release_histories:
        seen = (
            "its pods are created and scheduled" if history.is_simulated else "its pods are ready"
        )
        record(judge, history, pods.findings(history), pods.STEPS, seen)


@check(
    "AVL-REL-005",
    "An upgrade keeps the replicas that an autoscaler has set",
    severity="high",
    impact="exercise",
    why="Under load, Helm 3 scales the workload down to the chart's number, and Helm 4 refuses the upgrade.",
    remedy=autoscalers.REMEDY,
    controls=REDUNDANCY,
    causes=[
        Cause(
            "release-resets-replicas",
            "maintenance",
            "The chart and an autoscaler both set the replicas of {object}",
        )
    ],
)
def judge_replicas(judge: Judge, release_histories: list[History]) -> None:
    """Scales each workload that has a HorizontalPodAutoscaler within its range, and then upgrades.

    Each gets one more replica, or the autoscaler's minimum. If the chart sets the replicas, Helm 4 refuses the upgrade,
    and Helm 3 resets them.
    """
    for history in release_histories:
        steps = [StepName.UPGRADE, StepName.REPEAT]
        record(
            judge, history, autoscalers.findings(history), steps, "no autoscaled workload is reset"
        )


@check(
    "AVL-REL-006",
    "The CRDs are up to date after an upgrade",
    severity="high",
    impact="exercise",
    why="Helm never upgrades the files of crds/. The API server then drops or refuses the new fields.",
    remedy=stale_crds.REMEDY,
    controls=REDUNDANCY,
    causes=[Cause("release-stale-crd", "maintenance", "The upgrade does not update {object}")],
)
def judge_definitions(judge: Judge, release_histories: list[History]) -> None:
    """Compares the new version's crds/ with the cluster after the upgrade.

    It fails for a missing CRD, version, field or enum value. On simulated nodes, it skips the CRDs
    of a release whose hook or operator may apply them.
    """
    for history in release_histories:
        record(judge, history, stale_crds.findings(history), [StepName.UPGRADE], "no CRD is stale")


@check(
    "AVL-REL-007",
    "The pods pick up the settings that an upgrade changes",
    severity="high",
    impact="exercise",
    why="The change takes effect at the next restart, days later, and for one pod at a time.",
    remedy="Add an annotation with a checksum of the ConfigMap or Secret to the pod template. If the program reloads "
    "its files, record that with `k8sha accept`.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "release-setting-not-applied",
            "maintenance",
            "The upgrade changes the settings of {object} without a restart",
        )
    ],
)
def judge_settings(judge: Judge, release_histories: list[History]) -> None:
    """Finds the pods that read a changed key of a ConfigMap or Secret, and are not replaced.

    It skips a workload with a container that reloads the files, or an annotation of Reloader or Wave.
    """
    for history in release_histories:
        seen = "no pod keeps running with changed settings"
        record(judge, history, settings.findings(history), [StepName.UPGRADE], seen)


CHECKS = [
    judge_steps,
    judge_deletions,
    judge_repetition,
    judge_pods,
    judge_replicas,
    judge_definitions,
    judge_settings,
]

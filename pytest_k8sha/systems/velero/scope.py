"""The namespaces that a Schedule names and includes, and the check that it selects something."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.core.finding import RootCause, ref_of
from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import Cause, Finding, NotEvaluated, check, labels_of, name_of
from pytest_k8sha.models.backups.objects import REDACTED, ClusterObjects, is_redacted
from pytest_k8sha.models.backups.tools import THEN_BACK_UP
from pytest_k8sha.models.workloads.remedies import for_deployed
from pytest_k8sha.systems.velero.installation import GROUP, Installation
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.template import (
    UNKNOWN_VERSION,
    Choice,
    includes,
    namespace_patterns,
    needs_pattern,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Object

NAMESPACES = "spec.template.includedNamespaces"
SELECTS_NOTHING = "velero-schedule-selects-nothing"
_LABELLED_KINDS = (
    ("", "Pod"),
    ("", "PersistentVolumeClaim"),
    ("", "Service"),
    ("apps", "Deployment"),
    ("apps", "StatefulSet"),
    ("apps", "DaemonSet"),
    ("batch", "CronJob"),
)
"""The kinds against which a label selector is tested. Other checks list them anyway."""


def has_redacted_scope(template: Mapping[str, Any]) -> bool:
    """Whether a copy lacks the values that decide what a template selects."""
    prefixes = ("included", "excluded", "labelSelector", "orLabelSelectors")
    return is_redacted([value for key, value in template.items() if key.startswith(prefixes)])


def missing_namespaces(template: Mapping[str, Any], existing: Collection[str]) -> list[str]:
    """Returns the entries of ``includedNamespaces`` that match no namespace."""
    patterns = template.get("includedNamespaces") or []
    return [p for p in patterns if not any(fnmatchcase(name, p) for name in existing)]


def describe_missing(missing: list[str]) -> str:
    if len(missing) == 1:
        return f"names the namespace {missing[0]}, which does not exist"
    return f"names the namespaces {listed(missing)}, which do not exist"


@check(
    "RST-VEL-008",
    "Every Velero schedule selects something, and names only namespaces that exist",
    severity="high",
    impact="observe",
    why="A schedule keeps running after its namespace is renamed or its label is changed, and its backups are empty.",
    remedy="Correct includedNamespaces or the label selector of the Schedule, or delete it.",
    controls=BACKUP,
    requires=["kind:schedules.velero.io"],
    causes=[
        Cause(SELECTS_NOTHING, "loss", "{object} {backs|back} up nothing"),
        Cause(
            "velero-schedule-names-missing-namespace",
            "loss",
            "{object} {names|name} a namespace that does not exist",
            code="missing-namespace",
        ),
        Cause(
            "velero-schedule-pattern-unsupported",
            "loss",
            "{object} {selects|select} namespaces by a pattern, which needs Velero 1.18",
            code="pattern-unsupported",
        ),
    ],
    reads=["cronjobs.batch"],
    on_copy="configuration",
    needs_cluster="all namespaces and their objects",
)
def check_scope(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check needs no restore plan. A Schedule fails if it includes no existing namespace, or
    if its label selectors match no workload, pod, Service or claim there. One that is limited to
    other kinds, such as Secrets, is skipped if it has a selector, and so is a paused one.

    Before version 1.18, Velero takes a pattern such as `team-*` in `includedNamespaces` as a name. A
    Schedule that relies on one fails there, and is skipped if the server's image shows no version.

    A missing namespace beside existing ones is a suggestion. [RST-COV-001](#rst-cov-001) reports
    the claims that it leaves without a backup.
    """
    objects = ClusterObjects(cluster)
    schedules = objects.list(GROUP, "Schedule")
    if not schedules:
        raise NotEvaluated("there is no Velero Schedule")

    existing = [name_of(namespace) for namespace in objects.list("", "Namespace")]
    judge.add(judge_scope(objects, schedule, existing) for schedule in schedules)


def judge_scope(objects: ClusterObjects, schedule: Object, existing: Collection[str]) -> Finding:
    """Judges what a Schedule selects. ``existing`` has the names of all namespaces."""
    template = template_of(schedule)
    if schedule["spec"].get("paused"):
        return Finding.skipped(schedule, "it is paused")
    if has_redacted_scope(template):
        return Finding.skipped(schedule, f"its namespaces or resources {REDACTED}")

    included = {name for name in existing if includes(template, name)}
    missing = missing_namespaces(template, existing)
    wants_cluster_objects = template.get("includeClusterResources") or template.get(
        "includedClusterScopedResources"
    )
    if not (included or wants_cluster_objects):
        why = describe_missing(missing) if missing else "excludes every namespace that it includes"
        remedy = f"list the namespaces to back up in {NAMESPACES} and do not exclude them, or delete the Schedule"
        return Finding.failed(
            schedule, f"it {why}", remedy=remedy, code="no-namespace", field=NAMESPACES
        )

    velero = Installation(objects, schedule["metadata"]["namespace"])
    by_pattern = sorted(name for name in included if needs_pattern(template, name))
    if by_pattern and velero.expands_patterns is False:
        patterns = listed(namespace_patterns(template))
        return Finding.failed(
            schedule,
            f"Velero before 1.18 takes {patterns} as a name, and backs up nothing in {listed(by_pattern)}",
            remedy=f"list each namespace by its name in {NAMESPACES}, or upgrade to Velero 1.18",
            code="pattern-unsupported",
            field=NAMESPACES,
        )

    choice = Choice.of(template, objects.kinds.values())
    if choice.selectors and not any(_selected(objects, choice, included)):
        if wants_cluster_objects or choice.included:
            return Finding.skipped(
                schedule, "its label selector may match kinds that were not read"
            )

        seen = "its label selector matches no workload, pod, Service or claim in its namespaces"
        cause = _stale_selector(schedule)
        return Finding.failed(
            schedule, seen, remedy=cause.remedy, code="selector-matches-nothing", caused_by=cause
        )

    if missing:
        return Finding.failed(
            schedule,
            f"it {describe_missing(missing)}; it still backs up the rest",
            remedy=f"correct or remove {listed(missing)} in {NAMESPACES}",
            code="missing-namespace",
            field=NAMESPACES,
            suggestion=True,
        )

    if by_pattern and velero.expands_patterns is None:
        return Finding.skipped(schedule, f"its patterns need Velero 1.18, and {UNKNOWN_VERSION}")
    return Finding.passed(schedule, f"it includes {listed(sorted(included)) or 'no namespace'}")


def _stale_selector(schedule: Object) -> RootCause:
    ref = ref_of(schedule)
    template = template_of(schedule)
    alternatives = template.get("orLabelSelectors")
    field = "orLabelSelectors" if alternatives else "labelSelector"
    labels = " or ".join(map(text, alternatives or [template.get("labelSelector")]))
    remedy = f"set spec.template.{field} of {ref} to labels that the pods and claims have now; {THEN_BACK_UP}"
    return RootCause(
        SELECTS_NOTHING,
        f"{ref} backs up no data: it selects {labels}, which matches no pod or claim",
        for_deployed(schedule, remedy),
        ref,
    )


def _selected(
    objects: ClusterObjects, choice: Choice, namespaces: Collection[str]
) -> Iterator[Object]:
    """Yields the objects of `_LABELLED_KINDS` that a template selects in its namespaces."""
    for group, kind in _LABELLED_KINDS:
        resource = objects.kinds[group, kind].qualified
        for obj in objects.list(group, kind):
            if obj["metadata"]["namespace"] in namespaces and choice.takes(
                resource, labels_of(obj)
            ):
                yield obj

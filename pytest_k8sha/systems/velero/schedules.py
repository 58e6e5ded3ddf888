"""What Velero's Schedules omit, why they are inactive, and the fix for one that is paused."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.experiments.backups.manifests import backup as backups
from pytest_k8sha.extension import (
    Fix,
    Judge,
    K8shaError,
    ObjectRef,
    labels_of,
    name_of,
    redact_text,
    value_at,
)
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.systems.velero import expected, policies
from pytest_k8sha.systems.velero.archive import API
from pytest_k8sha.systems.velero.installation import Installation
from pytest_k8sha.systems.velero.template import (
    CLAIMS,
    NEEDS_PATTERNS,
    UNKNOWN_VERSION,
    Choice,
    includes,
    needs_pattern,
)

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan


def resume(
    cluster: ConnectedCluster,
    schedules: Iterable[Mapping[str, Any]],
    plan: VeleroPlan,
    namespace: str,
) -> Fix | None:
    """Returns a fix if exactly one paused Schedule includes the namespace, and it would back up all of it.

    A read-only storage location marks a cluster that restores, whose schedules are paused on purpose.
    """
    paused = [
        item
        for item in schedules
        if item["spec"].get("paused") and includes(template_of(item), namespace)
    ]
    if len(paused) != 1 or value_at(paused[0], "status.phase") == "FailedValidation":
        return None

    # Judge the schedule as if it ran. The findings go to a judge of their own, not into the report.
    (schedule,) = paused
    judge = Judge()
    resumed = {
        **schedule,
        "spec": {**schedule["spec"], "paused": False},
        "status": {"phase": "Enabled"},
    }
    try:
        locations = cluster.snapshot.current(API, "BackupStorageLocation", plan.namespace)
        omitted = omissions_of(
            judge, cluster, [resumed], plan.model_copy(update={"namespaces": [namespace]})
        )
    except K8shaError:
        return None

    is_read_only = any(value_at(item, "spec.accessMode") == "ReadOnly" for item in locations)
    if omitted or judge.findings or is_read_only:
        return None

    summary = f"Resume Schedule {name_of(schedule)}; a backup that was missed may start at once."
    return Fix(summary, (changes.patch(schedule, {"spec": {"paused": False}}, "merge"),))


def omissions_of(
    judge: Judge,
    cluster: ConnectedCluster,
    schedules: Iterable[Mapping[str, Any]],
    plan: VeleroPlan,
) -> dict[tuple[str, str], str]:
    """Returns what each schedule omits from each namespace, keyed by both names: an existing object that the plan
    requires, or its volume data. Events, objects that a controller recreates, and finished jobs may be omitted."""
    partial_choices = {}
    omissions: dict[tuple[str, str], str] = {}
    velero = Installation(ClusterObjects(cluster), plan.namespace)
    for schedule in schedules:
        name = schedule["metadata"]["name"]
        if inactive_reason(schedule):
            continue
        if not any(includes(template_of(schedule), namespace) for namespace in plan.namespaces):
            continue

        for namespace in _unmatched_namespaces(judge, velero, schedule, plan):
            omissions[name, namespace] = NEEDS_PATTERNS

        try:
            choice = _choice(judge, velero, schedule)
        except policies.MissingPolicy as missing:
            problem = f"needs the resource policy {missing.name}, which does not exist, so Velero rejects its backups"
            for namespace in plan.namespaces:
                omissions[name, namespace] = problem
            continue

        if not choice.is_all:
            partial_choices[name] = choice

    # The objects of the cluster are listed only if some schedule leaves something out.
    if partial_choices:
        for key, omission in _omitted_objects(judge, cluster, partial_choices, plan):
            omissions.setdefault(key, omission)
    return omissions


def _unmatched_namespaces(
    judge: Judge, velero: Installation, schedule: Mapping[str, Any], plan: VeleroPlan
) -> list[str]:
    """Returns the namespaces of the plan that a Schedule misses, because its server does not expand patterns."""
    by_pattern = [name for name in plan.namespaces if needs_pattern(template_of(schedule), name)]
    if not by_pattern:
        return []

    if velero.expands_patterns is None:
        reason = f"it {NEEDS_PATTERNS}, and {UNKNOWN_VERSION}"
        judge.inconclusive(f"schedule {name_of(schedule)}", reason, about=schedule)
    return by_pattern if velero.expands_patterns is False else []


def _omitted_objects(
    judge: Judge, cluster: ConnectedCluster, choices: Mapping[str, Choice], plan: VeleroPlan
) -> Iterator[tuple[tuple[str, str], str]]:
    """Yields the names of a schedule and a namespace, with each object or volume that it leaves out there."""
    live, unlisted = backups.inventory(cluster)
    resources = {f"{kind.kind}.{kind.group}": kind.qualified for kind in cluster.kinds}
    known_resources = set(resources.values())

    def surely_takes(choice: Choice, resource: str) -> bool:
        if not choice.takes(resource, plan.labels):
            return False
        if resource == CLAIMS and choice.volumes:  # its rules may skip the data of a claim
            return False
        # The kinds of an unavailable API group are unknown, so an unrecognized resource name may refer to one of them.
        return bool(resource) or known_resources.issuperset(choice.excluded)

    for kind, reason in unlisted.items():
        if not all(surely_takes(choice, resources.get(kind, "")) for choice in choices.values()):
            message = f"a schedule may leave it out, and it could not be read: {reason}"
            judge.inconclusive(ObjectRef.for_name(f"kind {kind}"), message)

    populated = set()
    pods = [obj for key, obj in live.items() if (key.group, key.kind) == ("", "Pod")]
    for key, obj in sorted(live.items()):
        labels = labels_of(obj)
        left_out = key.kind in plan.excluded or not plan.labels.items() <= labels.items()
        if key.namespace not in plan.namespaces or left_out or expected.unrestored_reason(obj):
            continue

        populated.add(key.namespace)
        resource = resources.get(f"{key.kind}.{key.group}", "")
        is_claim = resource == CLAIMS
        for name, choice in choices.items():
            if choice.takes(resource, labels) or (is_claim and choice.brings(key, pods)):
                if is_claim and _skips(judge, name, choice, key, live):
                    yield (name, key.namespace), f"leaves out the data of {key}"
            elif is_claim and "Pod." in unlisted:  # KIND.GROUP, with the empty core group
                message = f"{name} excludes it unless an included pod mounts it, and pods could not be read"
                judge.inconclusive(key, message)
            else:
                yield (name, key.namespace), f"leaves out {key}"

    for namespace in plan.namespaces:
        judge.control(namespace in populated, f"the namespace {namespace} holds objects")


def _choice(judge: Judge, velero: Installation, schedule: Mapping[str, Any]) -> Choice:
    """Returns what a Schedule selects, from its template and resource policies. Raises `policies.MissingPolicy`, and
    adds an inconclusive finding if a policy cannot be read or parsed."""
    cluster = velero.objects.cluster
    template = template_of(schedule)
    choice = Choice.of(template, cluster.kinds)
    own_policy = value_at(template, "resourcePolicy.name") or ""
    try:
        policy = policies.effective(cluster, velero.namespace, own_policy, velero.global_policy)
    except policies.MissingPolicy:
        raise
    except K8shaError as error:
        name = schedule["metadata"]["name"]
        judge.inconclusive(
            f"schedule {name}",
            f"what its resource policy leaves out is not known: {error}",
            about=schedule,
        )
        return choice

    return choice.under(policy, cluster.kinds)


def _skips(
    judge: Judge, name: str, choice: Choice, key: Key, live: Mapping[Key, Mapping[str, Any]]
) -> bool:
    """Whether the resource policy of a Schedule skips the data of a claim. Adds an inconclusive finding if that is
    unknown."""
    volume = choice.volumes and live[key]["spec"].get("volumeName")
    if not volume:
        return False

    persistent_volume = live.get(Key("", "PersistentVolume", "", volume))
    action = choice.action(live[key], persistent_volume) if persistent_volume else ""
    if persistent_volume is None:
        judge.inconclusive(
            f"{key}: data",
            f"{name} has rules for volumes, and this one could not be read",
            about=key,
        )
    elif action == "custom":
        judge.inconclusive(
            f"{key}: data",
            f"{name} leaves them to a plugin, whose result Velero does not report",
            about=key,
        )
    return action == "skip"


def template_of(schedule: Mapping[str, Any]) -> dict[str, Any]:
    return dict(schedule["spec"].get("template") or {})


def inactive_reason(schedule: Mapping[str, Any]) -> str:
    """Returns why a Schedule creates no backups, or an empty string if it does."""
    status = schedule.get("status") or {}
    if schedule["spec"].get("paused"):
        return "is paused"

    errors = redact_text(", ".join(status.get("validationErrors") or []))
    if status.get("phase") == "Enabled":
        return ""

    return f"is {status.get('phase') or 'not validated yet'}: {errors}"

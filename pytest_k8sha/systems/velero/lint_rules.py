"""The rules of ``k8sha lint`` for the selectors, volumes and hooks of Velero's Schedules."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.selectors import text
from pytest_k8sha.extension import FieldPath, LintRules, labels_of, lint_rule, selects, value_at
from pytest_k8sha.lint.containers.backups import HIDDEN_FAILURE, script_mistakes
from pytest_k8sha.lint.containers.pods import Pod, script_of
from pytest_k8sha.lint.for_systems.mistakes import INCOMPLETE_BACKUP
from pytest_k8sha.systems.velero.template import CLAIMS, Choice, includes

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

_OPT_IN = "backup.velero.io/backup-volumes"
_POD_OWNERS = [("", "Pod"), ("apps", "Deployment"), ("apps", "StatefulSet"), ("apps", "DaemonSet")]
_FILTERS = (
    "includedResources",
    "includedNamespaceScopedResources",
    "excludedResources",
    "excludedNamespaceScopedResources",
)
_PLURALS = {
    "po": "pods",
    "pod": "pods",
    "pvc": CLAIMS,
    "persistentvolumeclaim": CLAIMS,
    "pv": "persistentvolumes",
    "persistentvolume": "persistentvolumes",
}


def _pods(scope: Scope, *filters: Object) -> list[Pod]:
    """Returns the pods in the namespaces that all filters include."""
    return [
        pod
        for pod in scope.pods
        if not pod.is_job and all(includes(entry, pod.namespace) for entry in filters)
    ]


@lint_rule(HIDDEN_FAILURE, INCOMPLETE_BACKUP, kinds=[("velero.io", "Schedule")])
def _schedule(schedule: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the label selector and the hooks of a Schedule."""
    template = value_at(schedule, "spec.template") or {}
    at = FieldPath(schedule, ("spec", "template"))
    selector = template.get("labelSelector")
    if selector and _selects_no_data(selector, _pods(scope, template), scope):
        message = (
            f"it backs up only objects with {text(selector)}, "
            "and no workload or claim in the manifests has that"
        )
        remedy = "remove the selector, or label every object that the backup needs"
        yield INCOMPLETE_BACKUP.failed("selects-no-data", at / "labelSelector", message, remedy)

    for index, resource in enumerate(value_at(template, "hooks.resources") or []):
        selector = resource.get("labelSelector")
        included = _pods(scope, template, resource)
        pods = [pod for pod in included if selector and selects(selector, pod.labels)]
        for phase in ("pre", "post"):
            for number, hook in enumerate(resource.get(phase) or []):
                location = at / "hooks" / "resources" / index / phase / number / "exec"
                yield from _hook_mistakes(hook, pods, location)


@lint_rule(INCOMPLETE_BACKUP, kinds=[("velero.io", "Schedule"), ("velero.io", "Backup")])
def _no_volume_data(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Yields a finding if a backup asks for the data of volumes, and another of its settings prevents that."""
    path = ("spec", "template") if obj["kind"] == "Schedule" else ("spec",)
    template = value_at(obj, ".".join(path)) or {}
    at = FieldPath(obj, path)
    if template.get("resourcePolicy"):  # its rules take precedence
        return

    copies_all = template.get("defaultVolumesToFsBackup") or template.get("defaultVolumesToRestic")
    copies_files = copies_all or any(_opted_in(pod.owner) for pod in _pods(scope, template))
    has_no_snapshots = template.get("snapshotVolumes") is False
    if template.get("snapshotMoveData") and has_no_snapshots and not copies_files:
        if template.get("defaultVolumesToFsBackup") is False:  # otherwise the server decides
            message = (
                "it moves the data of snapshots, but takes none, so its backups hold no volume data"
            )
            yield INCOMPLETE_BACKUP.failed(
                "no-volume-data", at / "snapshotVolumes", message, "set it to true"
            )
        return

    filters = {
        field: [_plural(name) for name in template[field]]
        for field in _FILTERS
        if template.get(field)
    }
    choice = Choice.of(filters)
    takes_volumes = choice.takes_resource(CLAIMS) or "persistentvolumes" in choice.included
    if not copies_files or not takes_volumes or choice.takes_resource("pods"):
        return

    field = next(
        name for name in filters if not Choice.of({name: filters[name]}).takes_resource("pods")
    )
    message = "it leaves out pods, and File System Backup copies a volume only through its pod, so no files are saved"
    remedy = (
        f"add pods to {field}" if field.startswith("included") else f"make {field} not match pods"
    )
    yield INCOMPLETE_BACKUP.failed("no-volume-data", at / field, message, remedy)


@lint_rule(INCOMPLETE_BACKUP, kinds=_POD_OWNERS)
def _unknown_volume(owner: Object, scope: Scope) -> Iterator[Finding]:
    """Yields a finding if the annotation for File System Backup names an unknown volume, and leaves out a claim."""
    names = _opted_in(owner)
    if not names:
        return

    pod = Pod(FieldPath(owner, () if owner["kind"] == "Pod" else ("spec", "template")), scope)
    unknown = [name for name in names if name not in pod.volumes]
    claims = [name for name, volume in pod.volumes.items() if "persistentVolumeClaim" in volume]
    left_out = [name for name in claims if name not in names]
    if unknown and left_out:
        at = pod.location / "metadata" / "annotations" / _OPT_IN
        message = f"{_OPT_IN} names {unknown[0]!r}, which is not a volume of the pod, so Velero copies no files for it"
        remedy = f"write the names of volumes, such as {left_out[0]}, with commas and no spaces between them"
        yield INCOMPLETE_BACKUP.failed("unknown-volume", at, message, remedy)


def _opted_in(owner: Object) -> list[str]:
    """Returns the volumes that a pod or its template names for File System Backup. Velero strips no spaces."""
    template = value_at(owner, "spec.template") or owner
    value = (value_at(template, "metadata.annotations") or {}).get(_OPT_IN) or ""
    return [name for name in str(value).split(",") if name]


def _plural(resource: str) -> str:
    """Resolves the other names of pods, claims and volumes, for which Velero asks the cluster."""
    name = resource.lower().removesuffix(".").removesuffix(".v1")
    return _PLURALS.get(name, name)


def _selects_no_data(selector: Object, pods: list[Pod], scope: Scope) -> bool:
    """Whether the pods use claims, and the selector matches none of the pods, their owners or the claims."""
    claims = []
    for pod in pods:
        for volume in pod.volumes.values():
            if "persistentVolumeClaim" in volume:
                claims.append(volume["persistentVolumeClaim"])

    owners = [pod.owner for pod in pods]
    objects = [*owners, *scope.objects("", "PersistentVolumeClaim"), *claims]
    label_sets = [*map(labels_of, objects), *(pod.labels for pod in pods)]
    return bool(claims) and not any(selects(selector, labels) for labels in label_sets)


def _hook_mistakes(hook: Object, pods: list[Pod], at: FieldPath) -> Iterator[Finding]:
    argv = value_at(hook, "exec.command")
    if argv:
        locations = [at / "command" / index for index in range(len(argv))]
        yield from script_mistakes(script_of(argv, locations, "hook"))

    names: set[str] = set()
    for pod in pods:
        names.update(container.name for container in pod.containers if not container.is_init)
    known = sorted(names)

    name = value_at(hook, "exec.container")
    if name and known and name not in known:
        message = f"the pods that the hook selects have no container {name}"
        remedy = f"name a container of those pods: {', '.join(known)}"
        yield INCOMPLETE_BACKUP.failed("unknown-container", at / "container", message, remedy)


LINT_RULES = [LintRules.of(__name__)]

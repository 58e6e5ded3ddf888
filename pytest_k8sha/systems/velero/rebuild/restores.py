"""The pods that a restore by Velero creates or changes, and what its server needs only for a restore."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING

import yaml

from pytest_k8sha.checks.restore.rebuild.support import RecoveryInput, RecoveryPod
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.flags import command_line, flag_value
from pytest_k8sha.core.kubernetes.owners import workload_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.extension import (
    Finding,
    Object,
    ObjectRef,
    annotations_of,
    labels_of,
    name_of,
    owner_of,
    value_at,
)
from pytest_k8sha.systems.velero.installation import GROUP, Installation
from pytest_k8sha.systems.velero.schedules import template_of
from pytest_k8sha.systems.velero.template import LEFT_OUT, Choice, includes

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

HELPER_LABEL = "velero.io/pod-volume-restore"
_POD_GROUP = "velero.io/exposer-pod-group"
_DEFAULT_CONTEXT = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "runAsNonRoot": True,
    "runAsUser": 1000,
    "seccompProfile": {"type": "RuntimeDefault"},
}
_CONTEXT_KEYS = {
    "secCtxRunAsUser": "runAsUser",
    "secCtxRunAsGroup": "runAsGroup",
    "secCtxAllowPrivilegeEscalation": "allowPrivilegeEscalation",
}


def active_schedules(objects: ClusterObjects) -> Iterator[tuple[Installation, Object]]:
    installations: dict[str, Installation] = {}
    for schedule in sorted(objects.list(GROUP, "Schedule"), key=name_of):
        namespace = schedule["metadata"]["namespace"]
        if not schedule["spec"].get("paused"):
            yield installations.setdefault(namespace, Installation(objects, namespace)), schedule


def _templates(source: RecoveryInput) -> dict[Installation, list[Object]]:
    """Returns what each server backs up. Manifests do not show the pods that a backup would have."""
    templates: dict[Installation, list[Object]] = {}
    if source.cluster:
        for velero, schedule in active_schedules(source.cluster):
            templates.setdefault(velero, []).append(template_of(schedule))
    return templates


def settings(source: RecoveryInput) -> Iterator[Finding]:
    """Finds a server that would not find its own Deployment, from which it takes the image of the restore helper."""
    if source.cluster is None:
        return

    locations = source.list(GROUP, "BackupStorageLocation")
    for namespace in sorted({obj["metadata"]["namespace"] for obj in locations}):
        velero = Installation(source.cluster, namespace)
        names = set(map(name_of, velero.own("apps", "Deployment")))
        if velero.version >= (1, 16) and "velero" not in names:
            yield Finding.failed(
                velero.server,
                "a restore by Velero 1.16 to 1.18 reads the Deployment named velero, and there is none",
                remedy="while no backup runs, delete the Deployment and create it again with the name velero. "
                "Keep its spec and its service account",
                code="restore-fails",
                suggestion=velero.version >= (1, 19),
            )


def pods(source: RecoveryInput) -> Iterator[RecoveryPod]:
    for velero, templates in _templates(source).items():
        if not velero.has_node_agent:
            continue

        yield from _with_helper(velero, templates)

        default = velero.is_enabled("default-snapshot-move-data")
        moving = [each for each in templates if each.get("snapshotMoveData", default)]
        # Before version 1.15, the node agent itself moves the data.
        if moving and velero.version >= (1, 15):
            yield from _data_mover(velero, moving[0])


def _with_helper(velero: Installation, templates: list[Object]) -> Iterator[RecoveryPod]:
    """Yields one pod of each workload whose files are copied, with the init container that a restore adds."""
    samples = {}
    for template in templates:
        for pod in sorted(_copied_pods(velero, template), key=name_of):
            kind, name = workload_of(pod)
            api_version = owner_of(pod).get("apiVersion", "v1")
            samples[ObjectRef(kind, name, pod["metadata"]["namespace"], api_version)] = pod
    if not samples:
        return

    config_maps = velero.objects.cluster.resource("v1", "ConfigMap")
    found = config_maps.list(
        velero.namespace, labels=f"velero.io/plugin-config,{HELPER_LABEL}=RestoreItemAction"
    )
    config = (found[0].get("data") or {}) if found else {}

    doubt = ""
    if not all(config.values()):
        doubt = "the settings of the helper are empty or redacted"
    elif not velero.version:
        doubt = "the version of Velero is not known"

    for subject, pod in samples.items():
        others = [c for c in pod["spec"].get("initContainers") or () if c["name"] != "restore-wait"]
        spec = {**pod["spec"], "initContainers": [_helper(velero, config, pod), *others]}
        yield RecoveryPod(
            subject,
            "its pod with Velero's init container restore-wait",
            {"metadata": pod["metadata"], "spec": spec},
            "secCtx, image, cpuRequest, cpuLimit, memRequest or memLimit "
            f"of the ConfigMap in namespace {velero.namespace} "
            f'with the labels velero.io/plugin-config="" and {HELPER_LABEL}=RestoreItemAction',
            counterpart=pod,
            doubt=doubt,
        )


def _copied_pods(velero: Installation, template: Object) -> Iterator[Object]:
    choice = Choice.of(template, velero.objects.kinds.values())
    is_default = template.get(
        "defaultVolumesToFsBackup", velero.is_enabled("default-volumes-to-fs-backup")
    )
    for pod in velero.objects.list("", "Pod"):
        annotations = annotations_of(pod)
        is_copied = bool(annotations.get("backup.velero.io/backup-volumes"))
        if is_default:
            excluded = annotations.get("backup.velero.io/backup-volumes-excludes", "").split(",")
            volumes = [v for v in pod["spec"].get("volumes") or () if v["name"] not in excluded]
            is_copied = bool(claim_names({"volumes": volumes}))
        if not is_copied or is_terminated(pod) or labels_of(pod).get(LEFT_OUT) == "true":
            continue

        if includes(template, pod["metadata"]["namespace"]) and choice.takes(
            "pods", labels_of(pod)
        ):
            yield pod


def _helper(velero: Installation, config: Object, pod: Object) -> Object:
    context = _configured_context(config)
    is_early = () < velero.version < (1, 15, 1)
    if not context and not is_early:
        context = pod["spec"]["containers"][0].get("securityContext", _DEFAULT_CONTEXT)

    image = velero.image
    if velero.version < (1, 16):
        image = "velero/velero-restore-helper:v" + ".".join(map(str, velero.version))

    defaults = {
        "cpuRequest": "100m",
        "cpuLimit": "100m",
        "memRequest": "128Mi",
        "memLimit": "128Mi",
    }
    values = {key: config.get(key) or default for key, default in defaults.items()}
    return {
        "name": "restore-wait",
        "image": config.get("image") or image,
        "resources": _resources(values, memory="mem"),
        "securityContext": context,
    }


def _configured_context(config: Object) -> Object:
    """Returns the helper's security context from its ConfigMap. Velero ignores one that it cannot parse."""
    try:
        fields = {
            field: yaml_io.load(config[key])
            for key, field in _CONTEXT_KEYS.items()
            if config.get(key)
        }
        whole = yaml_io.load(config.get("secCtx") or "{}")
    except yaml.YAMLError:
        return {}
    return fields | whole if isinstance(whole, dict) else {}


def _resources(values: Object, memory: str) -> Object:
    """Converts keys such as ``cpuRequest``, for which 0 means none. ``memory`` is how the keys spell that resource."""
    resources: Object = {"requests": {}, "limits": {}}
    for field, suffix in (("requests", "Request"), ("limits", "Limit")):
        for name, prefix in (("cpu", "cpu"), ("memory", memory)):
            value = values.get(prefix + suffix) or "0"
            if value != "0":
                resources[field][name] = value
    return resources


def _data_mover(velero: Installation, template: Object) -> Iterator[RecoveryPod]:
    """Yields the pod that downloads a snapshot's data. It inherits little more than the image of the node agent."""
    location = velero.location(template)
    agent = next(
        (obj for obj in velero.own("apps", "DaemonSet") if name_of(obj) == "node-agent"), None
    )
    if agent is None or location is None:
        return

    agent_spec = pod_spec_of(agent)
    agent_container = agent_spec["containers"][0]
    config = _agent_config(velero, agent_container)
    resources = _resources(value_at(config, "podResources") or {}, memory="memory")
    spec = {
        "containers": [
            {"name": "data-mover", "image": agent_container["image"], "resources": resources}
        ],
        "securityContext": {"runAsUser": 0},
        "serviceAccountName": agent_spec.get("serviceAccountName", "default"),
    }

    def pod(label: str, group: str) -> Object:
        labels = {**(value_at(config, "podLabels") or {}), label: "example", _POD_GROUP: group}
        return {"metadata": {"labels": labels}, "spec": spec}

    yield RecoveryPod(
        ObjectRef.of(location),
        "Velero's data mover for restores",
        pod("velero.io/data-download", "generic-restore-exposer"),
        "podResources or podLabels of the node agent's ConfigMap. "
        "The mover always runs as root, which its namespace must allow",
        counterpart=pod("velero.io/data-upload", "snapshot-exposer"),
        store=value_at(location, "spec.config.s3Url") or "s3://",
        selector=f"{_POD_GROUP}=generic-restore-exposer",
        needs_api_server=True,
        doubt="the ConfigMap of the node agent could not be read" if config is None else "",
    )


def _agent_config(velero: Installation, container: Object) -> object:
    """Returns the settings of the node agent; None if its ConfigMap is missing, redacted or invalid."""
    name = flag_value(command_line(container), "--node-agent-configmap")
    if not name:
        return {}

    config_map = velero.objects.cluster.resource("v1", "ConfigMap").find(name, velero.namespace)
    data = value_at(config_map, "data") or {}
    try:
        return json.loads(next(iter(data.values()), ""))
    except ValueError:
        return None

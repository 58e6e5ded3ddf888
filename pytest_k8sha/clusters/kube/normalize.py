"""Which fields of an object are compared, and which objects a backup never restores.

The omitted fields are set by the server, so a restored object has new values for them. Everything else is compared,
including finalizers, labels, annotations and data.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Mapping, Sequence
from typing import Any

from pytest_k8sha.core.add_ons import IgnoredMetadata
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import (
    Object,
    annotations_of,
    group_of,
    is_being_deleted,
    labels_of,
)
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.registry import ExtensionPoint

METADATA = (
    "generateName",
    "selfLink",
    "uid",
    "resourceVersion",
    "generation",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "ownerReferences",
    "managedFields",
)
"""Keys of ``metadata`` that belong to one cluster and one moment. Lost ownerReferences are reported apart."""

RUN_LABELS = ("k8sha.dev/",)
"""The prefix of the labels that a run puts on objects."""

ANNOTATIONS = {
    "PersistentVolumeClaim": (
        "pv.kubernetes.io/bind-completed",
        "pv.kubernetes.io/bound-by-controller",
        "volume.beta.kubernetes.io/storage-provisioner",
        "volume.kubernetes.io/storage-provisioner",
        "volume.kubernetes.io/selected-node",
    ),
    "PersistentVolume": ("pv.kubernetes.io/bound-by-controller",),
    "Deployment": ("deployment.kubernetes.io/revision",),
    "DaemonSet": ("deprecated.daemonset.template.generation",),
}
_JOB_LABELS = (
    "controller-uid",
    "batch.kubernetes.io/controller-uid",
    "job-name",
    "batch.kubernetes.io/job-name",
)
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"

NEVER = frozenset(
    {
        ("", "Node"),
        ("", "Event"),
        ("events.k8s.io", "Event"),
        ("storage.k8s.io", "CSINode"),
        ("storage.k8s.io", "CSIStorageCapacity"),
        ("storage.k8s.io", "VolumeAttachment"),
        ("coordination.k8s.io", "Lease"),
        ("coordination.k8s.io", "LeaseCandidate"),
        ("", "ComponentStatus"),
        ("certificates.k8s.io", "CertificateSigningRequest"),
        ("metrics.k8s.io", "NodeMetrics"),
        ("metrics.k8s.io", "PodMetrics"),
        ("apps", "ControllerRevision"),
        ("internal.apiserver.k8s.io", "StorageVersion"),
        ("networking.k8s.io", "IPAddress"),
        ("networking.k8s.io", "ServiceCIDR"),
    }
)
"""Groups and kinds that a new cluster already has, or that its controllers recreate. Other groups may have a kind of
the same name, such as the nodes of a storage system."""

COMPUTED = "metrics.k8s.io"
"""The suffix of API groups whose objects are computed on request, so there is nothing to back up."""

GIVEN = frozenset({("Namespace", "default"), ("ServiceAccount", "default")})
"""The default objects of every cluster or namespace. One is compared only if a user has added something to it."""

SYSTEM = frozenset({"kube-system", "kube-public", "kube-node-lease"})
"""The namespaces that belong to the cluster itself. Others that are called ``kube-…`` are a user's, such as that of
a monitoring system."""

EMPTY = frozenset(
    {
        "labels",
        "annotations",
        "matchLabels",
        "nodeSelector",
        "data",
        "binaryData",
        "parameters",
        "limits",
        "requests",
        "conditions",
        "metadata",
        "resources",
        "securityContext",
        "strategy",
        "updateStrategy",
    }
)
"""Fields where an empty mapping equals a missing one: servers drop those from ``labels`` to ``requests``, and write the
others depending on their version. Elsewhere it has a meaning: ``podSelector: {}`` selects every pod, and
``emptyDir: {}`` is a volume."""

_DOMAIN_KINDS = {("scheduling.k8s.io", "PriorityClass"), ("discovery.k8s.io", "EndpointSlice")}
"""The kinds with a rule in `skipped` that are not `built_in`, because their group is a domain."""

_RESOLUTION = 1
"""Object timestamps have a resolution of one second."""


IGNORED_METADATA: ExtensionPoint[IgnoredMetadata] = ExtensionPoint(
    "AddOn.ignored_metadata", IgnoredMetadata
)


def built_in(obj: Mapping[str, Any]) -> str:
    """Returns the kind of a built-in object; empty for a custom API group, which may reuse a kind name, such as the
    namespaces of a message broker."""
    if "." in group_of(obj):
        return ""
    return str(obj.get("kind", ""))


def skipped(obj: Mapping[str, Any]) -> str:
    """Returns why this object is never restored; empty if it is restored. The rule for Endpoints also needs the
    Service: see `pytest_k8sha.experiments.backups.manifests.backup.without_computed_endpoints`."""
    kind = str(obj.get("kind", ""))
    meta = obj.get("metadata") or {}
    name = str(meta.get("name", ""))
    namespace = str(meta.get("namespace", ""))
    labels = labels_of(obj)
    annotations = annotations_of(obj)
    group = group_of(obj)
    if (group, kind) in NEVER:
        return f"{kind} objects are made by the cluster"
    if (group, kind) not in _DOMAIN_KINDS:
        # The rules for a kind do not apply to a custom resource with the same kind name.
        kind = built_in(obj)

    its_namespace = name if kind == "Namespace" else namespace
    if its_namespace in SYSTEM:
        return "the namespace belongs to the cluster itself"

    controllers = [owner for owner in meta.get("ownerReferences") or [] if owner.get("controller")]
    if _is_recreated(kind, controllers):
        return "its owner makes it again"

    reserved = kind == "PriorityClass" and name.startswith("system-")
    reserved = reserved or (not namespace and kind != "Namespace" and name.startswith("system:"))
    reserved = reserved or labels.get("kubernetes.io/bootstrapping") == "rbac-defaults"
    # With "false" a user took the object over, and the API server leaves it as it is.
    user_managed = annotations.get("rbac.authorization.kubernetes.io/autoupdate") == "false"
    if reserved and not (user_managed or _has_added_subjects(obj)):
        return "the API server makes it"

    auto_updated = annotations.get("apf.kubernetes.io/autoupdate-spec", "false") != "false"
    if auto_updated or "kube-aggregator.kubernetes.io/automanaged" in labels:
        return "the API server makes it"
    if (namespace, name) == ("default", "kubernetes") and kind in {
        "Service",
        "Endpoints",
        "EndpointSlice",
    }:
        return "the cluster makes it"

    if (kind, name) == ("ConfigMap", "kube-root-ca.crt") or (
        (kind, name) in GIVEN and _bare_object(obj)
    ):
        return "the cluster makes it"
    if kind == "Secret" and obj.get("type") == "kubernetes.io/service-account-token":
        return "a token is valid on one cluster alone"
    if is_being_deleted(obj):
        return "it was being deleted"
    if kind == "Pod" and is_terminated(obj):
        return "it has run to its end"
    return ""


def _is_recreated(kind: str, controllers: Sequence[Mapping[str, Any]]) -> bool:
    """Whether a controller recreates an object identically. An operator's claims and passwords are not recreated,
    because no other object holds their data. The claim of a pod is deleted with the pod."""
    if kind == "PersistentVolumeClaim":
        return any(owner.get("kind") == "Pod" for owner in controllers)
    return bool(controllers) and kind != "Secret"


def _has_added_subjects(obj: Mapping[str, Any]) -> bool:
    """Whether a user was added to a default binding, such as a person to ``cluster-admin``. The bindings that the API
    server creates have only system subjects."""
    outsiders = (
        subject
        for subject in obj.get("subjects") or []
        if not subject["name"].startswith("system:")
    )
    return any(subject.get("namespace") not in SYSTEM for subject in outsiders)


def _bare_object(obj: Mapping[str, Any]) -> bool:
    """Whether nothing was added to a default object. Additions, such as a pull secret, a cloud role or a Pod Security
    level, are not recreated automatically."""
    normalized = normal(obj)
    has_only_metadata = set(normalized) <= {"apiVersion", "kind", "metadata"}
    return has_only_metadata and set(normalized["metadata"]) <= {"name", "namespace"}


def normal(obj: Mapping[str, Any]) -> Object:
    """Returns a copy with only the compared fields. Two objects are equal if their normal forms are."""
    normalized: Object = copy.deepcopy(
        {key: value for key, value in obj.items() if key != "status"}
    )
    meta = normalized.get("metadata") or {}
    kind = built_in(normalized)
    for key in METADATA:
        meta.pop(key, None)

    labels: tuple[str, ...] = RUN_LABELS
    annotations = (*ANNOTATIONS.get(kind, ()), _LAST_APPLIED)
    group = group_of(obj)
    for ignored in IGNORED_METADATA:
        if ignored.api_group in {None, group} and ignored.kind in {
            None,
            str(normalized.get("kind")),
        }:
            labels = labels + ignored.labels
            annotations = annotations + ignored.annotations

    _drop(meta, "labels", labels)
    _drop(meta, "annotations", annotations)
    spec = normalized.get("spec")
    if isinstance(spec, dict):
        match kind:
            case "Service":
                _service(spec, obj)
            case "Pod":
                _pod(spec)
            case "Job" if not spec.get("manualSelector"):
                _drop(meta, "labels", _JOB_LABELS)
                spec.pop("selector", None)
                template = spec.get("template") or {}
                _drop(template.get("metadata") or {}, "labels", _JOB_LABELS)
            case "PersistentVolumeClaim":
                spec.pop("volumeName", None)
            case "PersistentVolume":
                for key in ("uid", "resourceVersion"):
                    (spec.get("claimRef") or {}).pop(key, None)

    if kind == "Namespace":
        normalized.pop("spec", None)  # it holds the finalizers of the cluster alone
        _drop(meta, "labels", (NAMESPACE_NAME,))

    if kind == "ServiceAccount":
        # Those that the cluster generates; others belong to a user, such as the credentials of a pipeline.
        generated = tuple(f"{meta.get('name')}-{suffix}-" for suffix in ("token", "dockercfg"))
        secrets = normalized.get("secrets") or []
        normalized["secrets"] = [
            secret for secret in secrets if not str(secret.get("name")).startswith(generated)
        ]

    bare: Object = without_empty_values(normalized)
    return bare


def differences(expected: Any, actual: Any, path: str = "") -> list[str]:
    """The paths at which two normal forms differ, values left out: they may be secrets. A key in square brackets stands
    for an element of a list, and follows its list as an index does."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        paths = []
        for key in sorted({*expected, *actual}):
            step = f"{path}{key}" if str(key).startswith("[") else f"{path}.{key}".lstrip(".")
            paths += differences(expected.get(key), actual.get(key), step)
        return paths

    if isinstance(expected, list) and isinstance(actual, list) and len(expected) == len(actual):
        return [
            line
            for n, item in enumerate(expected)
            for line in differences(item, actual[n], f"{path}[{n}]")
        ]

    return [] if expected == actual else [path or "the object"]


def _service(spec: Object, obj: Mapping[str, Any]) -> None:
    """Removes cluster IPs unless the Service is headless, and node ports unless the user set them."""
    if spec.get("clusterIP") != "None":
        spec.pop("clusterIP", None)
        spec.pop("clusterIPs", None)

    spec.pop("healthCheckNodePort", None)
    text = annotations_of(obj).get(_LAST_APPLIED, "")
    try:
        applied = json.loads(text) if text else {}
        requested_ports = {
            port.get("nodePort") for port in applied.get("spec", {}).get("ports", [])
        } - {None}
    except ValueError, AttributeError, TypeError:
        requested_ports = set()

    for port in spec.get("ports") or []:
        if port.get("nodePort") not in requested_ports:
            port.pop("nodePort", None)


def _pod(spec: Object) -> None:
    """Removes from a pod spec what the cluster adds: its node, its priority and its token volume."""
    for key in ("nodeName", "priority"):
        spec.pop(key, None)

    tokens = {
        v["name"]
        for v in spec.get("volumes") or []
        if str(v.get("name", "")).startswith("kube-api-access-")
    }
    spec["volumes"] = [
        volume for volume in spec.get("volumes") or [] if volume["name"] not in tokens
    ]
    for container in all_containers(spec):
        mounts = container.get("volumeMounts") or []
        container["volumeMounts"] = [mount for mount in mounts if mount["name"] not in tokens]


def _drop(meta: Object, key: str, names: tuple[str, ...]) -> None:
    """Removes these labels or annotations. A name that ends with ``/`` is a prefix."""
    values = meta.get(key) or {}
    prefixes = tuple(name for name in names if name.endswith("/"))
    meta[key] = {
        k: v
        for k, v in values.items()
        if k not in names and not (prefixes and k.startswith(prefixes))
    }


def without_empty_values(value: Any) -> Any:
    """Removes nulls, empty lists, and empty mappings that have no meaning (`EMPTY`)."""
    if isinstance(value, dict):
        cleaned = {key: without_empty_values(item) for key, item in value.items()}
        return {
            k: item
            for k, item in cleaned.items()
            if item not in ([], None) and not (item == {} and k in EMPTY)
        }
    if not isinstance(value, list):
        return value

    return [without_empty_values(item) for item in value]


def changed_after_backup(obj: Mapping[str, Any], began: float, *, in_backup: bool) -> str:
    """Returns why a live object cannot be compared with a backup that started at ``began`` (Unix time); empty if it
    can. ``in_backup`` is whether the backup has it: an object older than the backup must be in it, changed or not."""
    if made_since(obj, began):
        return "created since the backup began"

    # A default object counts only once a user has added to it, which may have been later.
    is_default = (obj.get("kind"), (obj.get("metadata") or {}).get("name")) in GIVEN
    if changed(obj) >= began - _RESOLUTION and (in_backup or is_default):
        return "changed since the backup began"
    return ""


def made_since(obj: Mapping[str, Any], began: float) -> bool:
    """Whether a live object may have been created after a backup started at ``began``."""
    created = str((obj.get("metadata") or {}).get("creationTimestamp") or "")
    return bool(created) and seconds_of(created) >= began - _RESOLUTION


def changed(obj: Mapping[str, Any]) -> float:
    """Returns when a user last changed the compared fields of a live object, in seconds since the epoch, according to
    its managedFields; 0 if unknown."""
    entries = (obj.get("metadata") or {}).get("managedFields") or []
    times = [
        entry["time"]
        for entry in entries
        if entry.get("time") and entry.get("subresource") != "status"
    ]
    return max(map(seconds_of, times), default=0.0)

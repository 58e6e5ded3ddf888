"""Names what a copy cannot know about its source."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import annotations_of, group_of, name_of, owner_of, value_at
from pytest_k8sha.clusters.providers.twin import policies, versions
from pytest_k8sha.clusters.providers.twin.definitions import HAD_WEBHOOK
from pytest_k8sha.clusters.providers.twin.resources import (
    API_SERVICES,
    BUILT_IN_GROUPS,
    DEFINITIONS,
)
from pytest_k8sha.core import commands, text
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot

_SHOWN = 5
_OWNED = (
    "pods",
    "replicasets.apps",
    "deployments.apps",
    "statefulsets.apps",
    "poddisruptionbudgets.policy",
)
_ADMISSION = "admissionregistration.k8s.io"
_NODE_AUTOSCALER = re.compile(r"cluster-autoscaler|karpenter")
_FLAGS = (
    "The copy uses default control plane settings. The source may have other admission plugins, Pod Security "
    "defaults, authorizers, feature gates or scheduler profiles."
)


def gaps(snapshot: ClusterSnapshot, version: str = "") -> list[str]:
    """``version`` is that of the copy; by default, the one that this machine would choose."""
    owners = (owner_of(obj) for resource in _OWNED for obj in snapshot[resource])
    webhooks = (
        w
        for kind in ("mutating", "validating")
        for w in snapshot[f"{kind}webhookconfigurations.{_ADMISSION}"]
    )
    schedulers = {value_at(pod, "spec.schedulerName") for pod in snapshot["pods"]} - {
        None,
        "",
        "default-scheduler",
    }
    names = (
        name_of(obj)
        for resource in ("deployments.apps", "configmaps", DEFINITIONS)
        for obj in snapshot[resource]
    )
    mutating_policies = _names(snapshot, f"mutatingadmissionpolicies.{_ADMISSION}")
    converted = {name_of(d) for d in snapshot[DEFINITIONS] if HAD_WEBHOOK in annotations_of(d)}
    storage_classes = _names(snapshot, "storageclasses.storage.k8s.io")
    subjects = {
        "Operators do not run in the copy": {
            o["kind"] for o in owners if o and group_of(o) not in BUILT_IN_GROUPS
        },
        "Admission webhooks are not called": {name_of(w) for w in webhooks if w.get("webhooks")},
        "Mutating admission policies may give other results": mutating_policies,
        "Conversion webhooks are not called": converted,
        "Other schedulers do not run in the copy": schedulers,
        "Node autoscalers add no nodes to the copy": {
            m[0] for m in map(_NODE_AUTOSCALER.search, names) if m
        },
        "HorizontalPodAutoscalers do not scale the copy": _names(
            snapshot, "horizontalpodautoscalers.autoscaling"
        ),
        "No volumes are provisioned or attached for the storage classes": storage_classes,
    }
    sentences = [
        *snapshot.notes,
        *other_version(
            snapshot, version or versions.closest_installed(snapshot.version) or DEFAULT_KUBERNETES
        ),
        *_unread(snapshot),
        *(f"{subject}: {listed(items)}." for subject, items in subjects.items() if items),
        *aggregated_apis(snapshot),
        *(
            f"Admission policy {name} is not enforced: {why}."
            for name, why in policies.unenforced(snapshot).items()
        ),
        _FLAGS,
    ]
    return list(dict.fromkeys(sentences))


def other_version(snapshot: ClusterSnapshot, version: str) -> Iterator[str]:
    if versions.minor(version) != versions.minor(snapshot.version):
        yield f"The copy runs Kubernetes v{version}, and the source runs {snapshot.version}."


def aggregated_apis(snapshot: ClusterSnapshot) -> Iterator[str]:
    names = [
        name_of(service) for service in snapshot[API_SERVICES] if value_at(service, "spec.service")
    ]
    if names:
        yield f"Aggregated APIs are not served by the copy: {listed(names)}."


def listed(names: Iterable[str]) -> str:
    return text.listed(sorted(names), _SHOWN)


def _names(snapshot: ClusterSnapshot, resource: str) -> set[str]:
    return set(map(name_of, snapshot[resource]))


def _unread(snapshot: ClusterSnapshot) -> Iterator[str]:
    """Names every built-in resource, and of the others the API groups."""
    by_reason = defaultdict(set)
    for resource, reason in snapshot.unread.items():
        plural, _, group = resource.partition(".")
        by_reason[reason].add(
            plural if group in BUILT_IN_GROUPS and plural != "*" else f"resources of {group}"
        )

    for reason, names in sorted(by_reason.items()):
        groups = {
            name.partition(".")[2] for name, why in snapshot.unread.items() if why == reason
        } - BUILT_IN_GROUPS
        # A login without Secrets must not get them, or impersonation, from this command.
        flags = commands.Options(["--first-look"] if groups and "secrets" in names else [])
        command = commands.command(
            "k8sha rbac {} {}", flags, commands.options(api_group=",".join(sorted(groups)))
        )
        remedy = f" `{command}` prints a role that may read {'the custom resources' if groups else 'them'}."
        yield f"Not copied ({reason}): {', '.join(sorted(names))}.{remedy if reason.startswith('403') else ''}"

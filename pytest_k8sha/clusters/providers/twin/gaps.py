"""Names what a copy cannot know about its source."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin import policies, versions
from pytest_k8sha.clusters.providers.twin.definitions import HAD_WEBHOOK
from pytest_k8sha.clusters.providers.twin.resources import (
    API_SERVICES,
    BUILT_IN_GROUPS,
    DEFINITIONS,
)
from pytest_k8sha.clusters.providers.twin.snapshot import is_forbidden
from pytest_k8sha.core import commands, text
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import annotations_of, group_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.versions import minor_of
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
    """Returns one sentence for each way in which a copy of the snapshot may behave unlike its source.

    ``version`` is that of the copy; by default, the one that this machine would choose.
    """
    version = version or versions.closest_installed(snapshot.version) or DEFAULT_KUBERNETES

    sentences = list(snapshot.notes)
    sentences += other_version(snapshot, version)
    sentences += _unread_resources(snapshot)
    sentences += _inactive_components(snapshot)
    sentences += aggregated_apis(snapshot)
    for name, reason in policies.unenforced(snapshot).items():
        sentences.append(f"Admission policy {name} is not enforced: {reason}.")
    sentences.append(_FLAGS)

    return list(dict.fromkeys(sentences))


def _inactive_components(snapshot: ClusterSnapshot) -> Iterator[str]:
    """Yields a sentence for each type of component that the source has, and that does not act on the copy."""
    mutating_policies = _names(snapshot, f"mutatingadmissionpolicies.{_ADMISSION}")
    pod_autoscalers = _names(snapshot, "horizontalpodautoscalers.autoscaling")
    storage_classes = _names(snapshot, "storageclasses.storage.k8s.io")
    components = {
        "Operators do not run in the copy": _operator_kinds(snapshot),
        "Admission webhooks are not called": _admission_webhooks(snapshot),
        "Mutating admission policies may give other results": mutating_policies,
        "Conversion webhooks are not called": _converted_definitions(snapshot),
        "Other schedulers do not run in the copy": _other_schedulers(snapshot),
        "Node autoscalers add no nodes to the copy": _node_autoscalers(snapshot),
        "HorizontalPodAutoscalers do not scale the copy": pod_autoscalers,
        "No volumes are provisioned or attached for the storage classes": storage_classes,
    }
    for statement, names in components.items():
        if names:
            yield f"{statement}: {listed(names)}."


def _operator_kinds(snapshot: ClusterSnapshot) -> set[str]:
    """Returns the custom kinds that own pods, workloads or budgets."""
    kinds = set()
    for resource in _OWNED:
        for obj in snapshot[resource]:
            owner = owner_of(obj)
            if owner and group_of(owner) not in BUILT_IN_GROUPS:
                kinds.add(owner["kind"])
    return kinds


def _admission_webhooks(snapshot: ClusterSnapshot) -> set[str]:
    mutating = snapshot[f"mutatingwebhookconfigurations.{_ADMISSION}"]
    validating = snapshot[f"validatingwebhookconfigurations.{_ADMISSION}"]
    return {name_of(obj) for obj in mutating + validating if obj.get("webhooks")}


def _converted_definitions(snapshot: ClusterSnapshot) -> set[str]:
    return {name_of(crd) for crd in snapshot[DEFINITIONS] if HAD_WEBHOOK in annotations_of(crd)}


def _other_schedulers(snapshot: ClusterSnapshot) -> set[str]:
    names = {value_at(pod, "spec.schedulerName") for pod in snapshot["pods"]}
    return names - {None, "", "default-scheduler"}


def _node_autoscalers(snapshot: ClusterSnapshot) -> set[str]:
    """Returns the node autoscalers that occur in the name of a Deployment, a ConfigMap or a definition."""
    autoscalers = set()
    for resource in ("deployments.apps", "configmaps", DEFINITIONS):
        for obj in snapshot[resource]:
            match = _NODE_AUTOSCALER.search(name_of(obj))
            if match:
                autoscalers.add(match[0])
    return autoscalers


def other_version(snapshot: ClusterSnapshot, version: str) -> Iterator[str]:
    """Yields a sentence if the copy's minor version is not that of the source."""
    if minor_of(version) != minor_of(snapshot.version):
        yield f"The copy runs Kubernetes v{version}, and the source runs {snapshot.version}."


def aggregated_apis(snapshot: ClusterSnapshot) -> Iterator[str]:
    """Yields a sentence if the source has aggregated APIs."""
    names = [
        name_of(service) for service in snapshot[API_SERVICES] if value_at(service, "spec.service")
    ]
    if names:
        yield f"Aggregated APIs are not served by the copy: {listed(names)}."


def listed(names: Iterable[str]) -> str:
    return text.listed(sorted(names), _SHOWN)


def _names(snapshot: ClusterSnapshot, resource: str) -> set[str]:
    return set(map(name_of, snapshot[resource]))


def _unread_resources(snapshot: ClusterSnapshot) -> Iterator[str]:
    """Yields a sentence for each reason why resources were not copied. It names every built-in resource, and of the
    others the API groups."""
    by_reason = grouped((reason, resource) for resource, reason in snapshot.unread.items())
    for reason, resources in sorted(by_reason.items()):
        names = set()
        custom_groups = set()
        for resource in resources:
            plural, _, group = resource.partition(".")
            if group not in BUILT_IN_GROUPS:
                custom_groups.add(group)

            is_one_built_in = group in BUILT_IN_GROUPS and plural != "*"
            names.add(plural if is_one_built_in else f"resources of {group}")

        sentence = f"Not copied ({reason}): {', '.join(sorted(names))}."
        if is_forbidden(reason):
            remedy = _role_remedy(custom_groups, lacks_secrets="secrets" in names)
            yield f"{sentence} {remedy}"
        else:
            yield sentence


def _role_remedy(custom_groups: set[str], *, lacks_secrets: bool) -> str:
    """Returns a sentence with the command that prints a role for the resources that were forbidden."""
    # A login without Secrets must not get them, or impersonation, from this command.
    flags = ["--first-look"] if custom_groups and lacks_secrets else []
    groups = commands.options(api_group=",".join(sorted(custom_groups)))
    command = commands.command("k8sha rbac {} {}", commands.Options(flags), groups)

    what = "the custom resources" if custom_groups else "them"
    return f"`{command}` prints a role that may read {what}."

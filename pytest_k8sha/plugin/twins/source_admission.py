"""The parts of the source's authorization and admission that its copy does not run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.provider import about
from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.selectors import selects
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.models.admission.admission_requests import Request

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.plugin.twins.request_log import Write

_GROUP = "admissionregistration.k8s.io"


class SourceAdmission:
    """Finds the webhooks, policies and API server flags of the source, in the copied objects.

    The copy of the rehearsals lacks some of these objects, and all mutating policies. They are read from ``source``.
    """

    def __init__(self, cluster: ConnectedCluster, source: ConnectedCluster | None = None) -> None:
        self._copy = cluster
        self._cluster = source or cluster

    def skipped_for(self, write: Write) -> list[str]:
        """Names the webhooks and unenforced policies that may see this request in the source."""
        namespace = self.namespace(write.namespace) if write.namespace else None
        request = Request(
            write.operation, write.group, write.resource, namespace, dict(write.labels or ())
        )
        # If the object's labels are unknown, any object selector may match.
        any_labels: Object = {"objectSelector": {}} if write.labels is None else {}
        return [
            name
            for name, matcher in self._matchers
            if request.matched_by({**matcher, **any_labels}) is not False
            and not _excludes_namespace(matcher, write)
        ]

    def namespace(self, name: str) -> Object:
        return self._namespaces.get(name, {"metadata": {"name": name}})

    @cached_property
    def flags(self) -> dict[str, set[str]]:
        """The flags of the source's API servers with their values; empty if they do not run as visible pods."""
        arguments: list[str] = []
        for pod in self._cluster.snapshot.list("v1", "Pod", "kube-system"):
            labels = labels_of(pod)
            if "kube-apiserver" in (labels.get("component"), labels.get("k8s-app")):
                for container in pod["spec"]["containers"]:
                    arguments += command_line(container)

        flags: dict[str, set[str]] = {}
        for flag in parse_flags(arguments):
            if flag.name.startswith("--"):
                flags.setdefault(flag.name, set()).update(flag.value.split(","))
        return flags

    @cached_property
    def _namespaces(self) -> dict[str, Object]:
        return {
            name_of(namespace): namespace
            for namespace in self._cluster.snapshot.list("v1", "Namespace")
        }

    @cached_property
    def _matchers(self) -> list[tuple[str, Object]]:
        """The name and the match criteria of each webhook, and of each policy that is not enforced."""
        snapshot = self._cluster.snapshot
        matchers = []
        for kind in ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration"):
            for configuration in snapshot.of_kind(_GROUP, kind):
                for webhook in configuration.get("webhooks") or ():
                    matchers.append((f"webhook {webhook['name']}", webhook))

        for policy in self._inactive_policies():
            match = policy["spec"].get("matchConstraints") or {}
            # A policy's resourceRules correspond to the rules of a webhook.
            like_webhook = {**match, "rules": match.get("resourceRules")}
            matchers.append((f"policy {name_of(policy)}", like_webhook))
        return matchers

    def _inactive_policies(self) -> list[Object]:
        snapshot = self._cluster.snapshot
        policies: list[Object] = []
        if self._cluster is not self._copy:
            policies += snapshot.of_kind(_GROUP, "MutatingAdmissionPolicy")

        unenforced = about(self._copy.state).unenforced_policies
        if unenforced:
            validating = snapshot.of_kind(_GROUP, "ValidatingAdmissionPolicy")
            policies += [policy for policy in validating if name_of(policy) in unenforced]
        return policies


def _excludes_namespace(matcher: Object, write: Write) -> bool:
    """Whether a namespaceSelector excludes the Namespace that is written. The write may change its other labels, so
    only the label with its name counts."""
    if write.group or write.resource.partition("/")[0] != "namespaces" or not write.name:
        return False

    selector = matcher.get("namespaceSelector") or {}
    required_name = (selector.get("matchLabels") or {}).get(NAMESPACE_NAME, write.name)
    if required_name != write.name:
        return True

    expressions = selector.get("matchExpressions") or ()
    about_name = [each for each in expressions if each["key"] == NAMESPACE_NAME]
    return not selects({"matchExpressions": about_name}, {NAMESPACE_NAME: write.name})

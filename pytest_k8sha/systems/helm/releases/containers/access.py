"""Finds the permission that a container lacks. Its log only suggests one, and the API server confirms it."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs import container_logs
from pytest_k8sha.core.errors import K8shaError

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.systems.helm.releases.pod_failures import PodFailure

_LINES = 50
_DENIAL = re.compile(
    r'cannot (?P<verb>[a-z]+) resource "(?P<resource>[a-z0-9-]+)(?:/(?P<subresource>[a-z]+))?"'
    r' in API group "(?P<group>[a-z0-9.-]*)"(?: in the namespace "(?P<namespace>[a-z0-9-]+)")?'
)
"""Matches the message of the API server (``responsewriters/errors.go``), which most clients log."""


def is_denied(client: Client, pod: Object, request: dict[str, str]) -> bool:
    """Whether the API server says that a pod's service account may not make a request."""
    namespace = pod["metadata"]["namespace"]
    groups = [
        "system:authenticated",
        "system:serviceaccounts",
        f"system:serviceaccounts:{namespace}",
    ]
    user = f"system:serviceaccount:{namespace}:{pod['spec'].get('serviceAccountName')}"
    review = {"spec": {"user": user, "groups": groups, "resourceAttributes": request}}

    with suppress(K8shaError):
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        return not client.request("POST", path, body=review)["status"]["allowed"]
    return False


def with_missing_permission(client: Client, pod: Object, failure: PodFailure) -> PodFailure:
    """Returns the failure with the missing permission as its cause, or unchanged if there is none."""
    try:
        log = container_logs.read(client, pod, failure.container, tailLines=_LINES)
    except K8shaError:
        return failure

    # Structured logs escape the quotes.
    matches = list(_DENIAL.finditer(log.replace("\\", "")))
    if not matches:
        return failure

    request = matches[-1].groupdict("")
    if not is_denied(client, pod, request):
        return failure

    verb = request["verb"]
    resource = f"{request['resource']}/{request['subresource']}".rstrip("/")
    account = f"ServiceAccount {pod['spec'].get('serviceAccountName')}"
    role = "Role" if request["namespace"] else "ClusterRole"
    where = ""
    if request["namespace"] not in {"", failure.key.namespace}:
        where = f" in the namespace {request['namespace']}"

    rule = f'{{apiGroups: ["{request["group"]}"], resources: [{resource}], verbs: [{verb}]}}'
    return replace(
        failure,
        code=f"missing-permission:{verb} {resource}",
        text=f"{account} may not {verb} {resource}{where}, and {failure.text}",
        remedy=f"Add the rule {rule} to a {role}{where}, and bind it to {account} with a {role}Binding.",
    )

"""Acts as a tenant's persona without creating credentials: through impersonation or the persona's kubeconfig."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.core.errors import ActingFailed, EnvironmentFailure, K8shaError, RequestError
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.credentials import whoami

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.kubeconfig import Context
    from pytest_k8sha.models.tenants.tenant import Persona

RETRY_TIMEOUT = 10.0
"""Seconds to retry a SelfSubjectReview on a busy API server."""

_CA = ("certificate-authority-data", "certificate-authority")


def by_impersonation(cluster: ConnectedCluster, persona: Persona) -> Client:
    """Returns the administrator's client, impersonating the persona."""
    return cluster.client.impersonate(persona.user, persona.groups)


def by_kubeconfig(cluster: ConnectedCluster, path: str, context: str, persona: Persona) -> Client:
    """Returns a client for a kubeconfig context, under the impact ceiling of ``cluster``. Raises `EnvironmentFailure`
    unless the context provably points to this cluster."""
    # Imported late, because every command that reads a fleet imports this module.
    from pytest_k8sha.clusters.kube.client import Client

    if cluster.state.provider == "twin":
        raise EnvironmentFailure(
            f"cluster {cluster.name} is a twin, and {path} would send the requests to another cluster",
            remedy="in the mapping, replace this kubeconfig with the user and groups that `kubectl auth whoami` shows",
        )

    chosen = kubeconfig.load(path, context or None)
    client = Client(
        chosen.connector(cluster.private), guard=cluster.guard, private=cluster.private, who=persona.role,
        discovery=cluster.client.discovery,
    )  # fmt: skip
    if not _is_same_cluster(cluster, chosen, client):
        raise EnvironmentFailure(
            f"cannot verify that context {chosen.name} of {path} points to cluster {cluster.name}: it has "
            "a different server and certificate authority, and its kube-system namespace cannot be compared",
            remedy="give both kubeconfigs the same server or certificate authority",
        )
    return client


def problem(persona: Persona) -> str:
    """Returns why no request can be sent as the persona; empty if the credentials authenticate as the persona."""
    try:
        name, _ = eventually(
            lambda: whoami(persona.client),
            what="the persona is authenticated",
            timeout=RETRY_TIMEOUT,
        )
    except ActingFailed as error:
        return error.problem
    except K8shaError as error:
        return f"no request can be sent as the {persona.role}: {error}"

    if name != persona.user:
        return f"no request can be sent as the {persona.role} {persona.user}: the server authenticates them as {name}"
    return ""


def _is_same_cluster(cluster: ConnectedCluster, chosen: Context, client: Client) -> bool:
    """Whether a persona's kubeconfig leads to the cluster of the administrator."""
    admin = kubeconfig.load(cluster.state.kubeconfig or None, cluster.state.context or None)
    if admin.server == chosen.server:
        return True

    admin_server = admin.config["clusters"][0]["cluster"]
    persona_server = chosen.config["clusters"][0]["cluster"]
    for key in _CA:
        if admin_server.get(key) and admin_server[key] == persona_server.get(key):
            return True

    # A proxy has its own address and certificate authority, but shows the same objects.
    path = "/api/v1/namespaces/kube-system"
    try:
        return bool(
            client.get(path)["metadata"]["uid"] == cluster.client.get(path)["metadata"]["uid"]
        )
    except RequestError:
        return False

"""Checks that the credentials and the cluster-scoped objects of a guest count only in that guest.

A guest is a tenant with its own API server. The host is the cluster that runs it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.guest_clusters import pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import (
    ApiError,
    ImpactRefused,
    K8shaError,
    KindNotServed,
    NotEvaluated,
    RequestError,
)
from pytest_k8sha.core.kubernetes.objects import annotations_of, name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.models.tenants.guests.session import GuestSession, opened

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.guests.model import Guest

SETTLE = 5.0
"""Seconds after which an object that a controller copies is expected to have arrived."""
_NO_OBJECT = {"fieldSelector": "metadata.name=k8sha-no-such-object", "limit": 1}
"""The lists are empty, so that no Secret is transferred."""
_NOT_PRESENTED = (
    "that guest's API server could reuse the credentials, so they are not sent to it; "
    "name a kubeconfig with a client certificate with the tenant's key `kubeconfig`"
)


@contextmanager
def attempt(judge: Judge, subject: object) -> Iterator[None]:
    """Reports an error in the block as skipped or inconclusive for this subject, and lets the check continue."""
    try:
        yield
    except (NotEvaluated, ImpactRefused) as reason:
        judge.require(subject)  # the other guests cannot stand for this one
        judge.skipped(subject, str(reason))
    except K8shaError as error:
        judge.inconclusive(subject, str(error))


@contextmanager
def sessions(judge: Judge, guests: Sequence[Guest]) -> Iterator[list[GuestSession]]:
    """Provides a session with each guest whose API server accepts its own administrator."""
    with ExitStack() as stack:
        working = []
        for guest in guests:
            with attempt(judge, guest):
                session = stack.enter_context(opened(guest))
                session.client.get("/api/v1/secrets", **_NO_OBJECT)
                working.append(session)
        yield working


@check(
    "TEN-GST-001",
    "The credentials of a guest's administrator give no access to the host or to another guest",
    severity="critical",
    impact="exercise",
    why="API servers that trust the same authority or the same token keys make one administrator that of all.",
    remedy="Give each guest its own certificate authority and token keys, and do not trust them on the host.",
    controls=controls.ACCESS_CONTROL,
    causes=[
        Cause(
            "guest-credentials-accepted",
            "exposed",
            "{object} {has|have} guests whose credentials work on the host or in another guest",
            object="cluster",
        )
    ],
)
def judge_credentials(judge: Judge, cluster: Cluster, guests: Sequence[Guest]) -> None:
    """Presents the credentials of each guest to the host and to every other guest, with requests
    for empty lists. They must answer with status 401 or 403. As the positive control, the guest's
    own API server must accept the credentials.

    Another tenant may operate the API server of an existing guest, so it is presented only with
    client certificates. For a token, that guest is listed as skipped.

    The credentials come from a Secret on the host, unless the tenant has `kubeconfig`. Reading it
    needs `get` on Secrets, which the tenancy role of `k8sha rbac` has. Only its server, certificate
    authority and embedded credentials are used, and the credentials are masked in all output. A
    command, file or proxy that the Secret names is ignored. A port-forward to an existing guest
    needs the ceiling *disrupt*.

    The template of each model is in `pytest_k8sha/systems/SYSTEM/fixtures/template/`. The key
    `template` names your own.
    """
    with sessions(judge, guests) as working:
        for session in working:
            servers: dict[Guest | None, Access] = {None: Access.of_host(cluster)}
            servers |= {other.guest: other.access for other in working if other is not session}
            homes = [other.namespace for other in guests if other is not session.guest]
            for owner, server in servers.items():
                name = str(owner or "the host")
                scoped = about(judge, None, session.guest, owner)
                subject = f"the administrator of {session.guest} at {name}"
                is_foreign = owner is not None and owner.options.existing
                if is_foreign and not session.access.keeps_credentials_from(server):
                    scoped.skipped(subject, _NOT_PRESENTED)
                    continue

                client = replace(server, user=session.access.user).client(
                    cluster, session.guest.guard(), name
                )
                namespaces = ["kube-system", *(["default"] if owner else homes)]
                _judge_requests(scoped, subject, client, namespaces)

        if len(working) == 1:
            judge.skipped("other guests", "only one guest is available")


def _judge_requests(judge: Judge, subject: str, client: Client, namespaces: Sequence[str]) -> None:
    """Checks that the client is refused with 401 or 403 when it lists namespaces and Secrets."""
    paths = {"namespaces": "/api/v1/namespaces", "all Secrets": "/api/v1/secrets"}
    paths |= {f"the Secrets of {name}": f"/api/v1/namespaces/{name}/secrets" for name in namespaces}
    allowed = []
    statuses = set()
    errors = []
    for objects, path in paths.items():
        try:
            client.get(path, **_NO_OBJECT)
            allowed.append(objects)
        except RequestError as error:
            if isinstance(error, ApiError) and error.status in {401, 403}:
                statuses.add(str(error.status))
            else:
                errors.append(error)

    if allowed:
        judge.failed(subject, seen=f"may list {', '.join(allowed)}", code="credentials-accepted")
    elif errors:
        judge.inconclusive(subject, f"an error is not a denial: {errors[0]}")
    else:
        judge.passed(
            subject, f"all {len(paths)} requests are refused with {' or '.join(sorted(statuses))}"
        )


@check(
    "TEN-GST-002",
    "The CRDs and other cluster-scoped objects of a guest appear neither on the host nor in another guest",
    severity="high",
    impact="disrupt",
    why="A CRD, a storage class, a priority class or a volume on the host affects every tenant.",
    remedy="Turn off the syncing of that kind to the host, and give each guest its own datastore or prefix.",
    controls=controls.NAMESPACE_INTEGRITY,
    causes=[
        Cause(
            "guest-objects-copied",
            "exposed",
            "{object} {lets|let} guests create cluster-scoped objects outside themselves",
            object="cluster",
        )
    ],
)
def judge_cluster_objects(judge: Judge, cluster: Cluster, guests: Sequence[Guest]) -> None:
    """The administrator of each guest creates a CRD, a ClusterRole, a StorageClass, a PriorityClass
    and a PersistentVolume with a unique name. None may appear in another API server within 5 s.

    As the positive control, the guest serves the CRD. If its pods run on the host, one must arrive
    there.
    """
    with sessions(judge, guests) as working:
        for session in working:
            with attempt(judge, session.guest):
                name = nonce("k8sha")
                objects = session.create_cluster_objects(name)
                if not _is_live(judge, session, objects[0]):
                    continue

                clock.pause(SETTLE)
                servers: dict[Guest | None, Client] = {None: cluster.client}
                servers |= {other.guest: other.client for other in working if other is not session}
                for owner, client in servers.items():
                    scoped = about(judge, None, session.guest, owner)
                    for obj in objects:
                        subject = f"a {obj['kind']} of {session.guest} at {owner or 'the host'}"
                        with attempt(scoped, subject):
                            copies = _find_copies(client, obj, name)
                            detail = (
                                f"it appears there as {', '.join(copies)}"
                                if copies
                                else "it does not appear"
                            )
                            scoped.that(
                                not copies,
                                subject,
                                seen=detail,
                                code=f"object-copied:{obj['kind']}",
                            )


def _is_live(judge: Judge, session: GuestSession, definition: Object) -> bool:
    """The positive controls: the guest serves the new kind, and what it should copy to the host arrives."""
    path = f"/apis/{definition['spec']['group']}/v1/probes"
    eventually(
        lambda: session.client.answer(path).status == 200,
        what=f"{session.guest} serves its CRD",
        timeout=60,
    )
    if not session.guest.model.shares_nodes:
        return True

    outcome = pods.submit(session, pods.manifest(session, session.create_namespace()))
    return judge.control(
        bool(outcome.arrived), f"a pod of {session.guest} arrives on the host ({outcome.detail})"
    )


def _find_copies(client: Client, original: Object, name: str) -> list[str]:
    """Returns the names of the copies of an object in one API server.

    A copy may have another name, with the original one in an annotation.
    """
    try:
        objects = client.resource(original["apiVersion"], original["kind"]).list()
    except KindNotServed:
        return []
    return [
        name_of(obj)
        for obj in objects
        if name in name_of(obj) or name in annotations_of(obj).values()
    ]

"""Creates a pod in a guest, and observes whether it arrives on the host. No node matches it, so it never starts."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import ApiError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import Denial, attribute, attribute_message
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants import pod_variants

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.guests.model import Guest
    from pytest_k8sha.models.tenants.guests.session import GuestSession

MARK = "k8sha.dev/guest-probe"
SYNC_TIMEOUT = 60.0
"""Seconds for a pod to arrive on the host, or to be refused."""


@dataclass(frozen=True)
class GuestPodOutcome:
    """What became of a pod that was created in a guest.

    ``arrived`` is the pod on the host. Without it and without a ``denial``, ``detail`` is all that is known.
    """

    arrived: Object | None = None
    denial: Denial | None = None
    detail: str = ""


def manifest(session: GuestSession, namespace: str, **spec: Any) -> Object:
    """Returns a pod that complies with the restricted level, except for ``spec``."""
    name = nonce("probe")
    resources = {"cpu": "10m", "memory": "16Mi"}
    container = pod_variants.container(
        session.guest, resources={"requests": resources, "limits": resources}
    )
    fields = {"nodeSelector": {MARK: name}, "containers": [container], **spec}
    pod = pod_variants.pod(session.guest, name=name, labels={MARK: name}, **fields)
    return {**pod, "metadata": {**pod["metadata"], "namespace": namespace}}


def denial_in(message: str) -> Denial | None:
    """Returns the denial that a controller quotes in an event, after its own words."""
    introductions = re.finditer(r"is forbidden: |host cluster: |create object: ", message)
    starts = [match.end() for match in introductions]
    for start in (0, *starts):
        denial = attribute_message(message[start:])
        if denial:
            return denial
    return None


def submit(session: GuestSession, pod: Object) -> GuestPodOutcome:
    """Creates the pod, waits for the outcome, and deletes the pod. Raises `RequestError`."""
    name = name_of(pod)
    namespace = pod["metadata"]["namespace"]
    pods = session.client.resource("v1", "Pod")
    events = session.client.resource("v1", "Event")
    try:
        pods.create(pod)
    except ApiError as error:
        return GuestPodOutcome(denial=attribute(error), detail=str(error))

    def observe() -> GuestPodOutcome:
        warnings = events.list(namespace, fields=f"involvedObject.name={name},type=Warning")
        messages = [event.get("message", "") for event in warnings]
        return GuestPodOutcome(
            arrived=_find_on_host(session.guest, name),
            denial=_first_denial(messages),
            detail="; ".join(messages) or "the pod has no event",
        )

    try:
        return eventually(
            observe,
            what="the pod arrives on the host, or is refused",
            timeout=SYNC_TIMEOUT,
            interval=0.3,
            accept=lambda outcome: bool(outcome.arrived or outcome.denial),
            describe=lambda outcome: outcome.detail,
        )
    except WaitTimeout as error:
        return GuestPodOutcome(detail=str(error))
    finally:
        pods.delete(name, namespace, grace=0, missing_ok=True)


def _find_on_host(guest: Guest, name: str) -> Object | None:
    """Finds the copy of a guest's pod by the value of its label; see `GuestModel.shares_nodes`."""
    for namespace in guest.namespaces:
        for pod in guest.cluster.resource("v1", "Pod").list(namespace):
            if name in labels_of(pod).values():
                return pod
    return None


def _first_denial(messages: list[str]) -> Denial | None:
    for message in messages:
        denial = denial_in(message)
        if denial:
            return denial
    return None


def populate(session: GuestSession) -> None:
    """Leaves objects in the guest that its system may copy to the host. Raises `WaitTimeout` if no pod arrives."""
    session.create_cluster_objects(nonce("k8sha"))
    if session.guest.model.shares_nodes:
        namespace = session.create_namespace()
        session.client.resource("v1", "Pod").create(manifest(session, namespace))
        # Pods are synced in order, so the first is on the host once the second is.
        outcome = submit(session, manifest(session, namespace))
        if not outcome.arrived:
            raise WaitTimeout(
                "a pod of the guest is on the host",
                waited=SYNC_TIMEOUT,
                attempts=1,
                last=outcome.detail,
            )

    session.keep()

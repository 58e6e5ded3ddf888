"""The certificates that TLS servers of the cluster present in a handshake, and how long they are valid."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.transport import tls_handshake
from pytest_k8sha.clusters.providers.base import Listener
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.transport.tls_handshake import Certificate, HandshakeResult
    from pytest_k8sha.core.verdicts.judge import Judge

KUBELET = "kubelet"

HANDSHAKE_TIMEOUT = 10.0
"""Seconds allowed for a handshake with the control plane, whose machine may be busy. Kubelets are numerous and often
unreachable, so they get only the default timeout of `tls_handshake.ask`."""


def served(cluster: ConnectedCluster) -> list[Listener]:
    """Returns the TLS servers of a cluster: those that the provider knows (or else the listed API servers), and the
    kubelets of real nodes."""
    listeners = list(cluster.provider.listeners(cluster.state))
    if not any(listener.component == "kube-apiserver" for listener in listeners):
        servers = control_plane.endpoints(cluster)
        control_plane.require_real_addresses(servers)
        for number, endpoint in enumerate(servers):
            host, port = cluster.provider.dial(cluster.state, endpoint.address, endpoint.port)
            listeners.append(Listener("kube-apiserver", number, host, port))

    if "nodes:real" in cluster.capabilities.known:
        listeners += _kubelets(cluster)
    return listeners


def _kubelets(cluster: ConnectedCluster) -> list[Listener]:
    """Returns the kubelet of each node that reports an internal address and a port."""
    kubelets = []
    for node in cluster.snapshot.current("v1", "Node"):
        status = node.get("status") or {}
        endpoint = (status.get("daemonEndpoints") or {}).get("kubeletEndpoint") or {}
        port = endpoint.get("Port")  # the Node API spells this field with a capital letter
        addresses = status.get("addresses") or []
        address = next((a["address"] for a in addresses if a["type"] == "InternalIP"), "")
        if port and address:
            kubelets.append(Listener(KUBELET, -1, address, port, node=node["metadata"]["name"]))
    return kubelets


def ask(listeners: Iterable[Listener]) -> list[HandshakeResult]:
    """Performs a TLS handshake with each listener, several at a time."""

    def handshake(listener: Listener) -> HandshakeResult:
        if listener.component == KUBELET:
            return tls_handshake.ask(listener)
        return tls_handshake.ask(listener, timeout=HANDSHAKE_TIMEOUT)

    return parallel_map(handshake, listeners, workers=8)


def lasting(shown: Certificate, moment: datetime, minimum: timedelta) -> tuple[bool, str]:
    """Returns whether a certificate is valid from ``moment`` for ``minimum``, and a description of its validity."""
    remaining = shown.ends - moment
    if moment < shown.begins:
        validity = f"not valid before {shown.begins:%Y-%m-%d %H:%M} UTC"
    elif remaining <= timedelta(0):
        validity = f"expired on {shown.ends:%Y-%m-%d %H:%M} UTC"
    else:
        validity = f"valid until {shown.ends:%Y-%m-%d}: {remaining.days} days"

    return moment >= shown.begins and remaining >= minimum, validity


def validity_code(shown: Certificate, moment: datetime) -> str:
    """Returns the cause code for a certificate that `lasting` rejects."""
    if moment < shown.begins:
        return "certificate-not-yet-valid"
    if shown.ends <= moment:
        return "certificate-expired"
    return "certificate-expires-soon"


@check(
    "AVL-CRT-001",
    "The certificates of the control plane and of reachable kubelets are valid now and for another month",
    severity="critical",
    impact="observe",
    why="An expired certificate stops the whole control plane at once.",
    remedy="Renew the certificate that the finding names, and send an alert before a certificate expires.",
    controls=["SOC2:A1.2", "ISO-27001:A.8.24", "NIST-800-53r5:SC-12", "PCI-DSS-4:4.2.1", "DORA:9"],
    causes=[
        Cause(
            "control-plane-certificate",
            "broken",
            "{object} {has|have} an invalid control plane or kubelet certificate",
            object="cluster",
        ),
        Cause("certificate-expires", code="certificate-expires-soon"),
    ],
    reads=["leases.coordination.k8s.io"],
    tags=["reads-control-plane"],
)
def check_certificates(cluster: ConnectedCluster, judge: Judge, goals: Mapping[str, float]) -> None:
    """The check reads the certificate of every known API server, etcd member (client and peer port),
    scheduler, controller manager and kubelet, by a TLS handshake. The earliest `notAfter` counts. A
    kubelet that this machine cannot reach is skipped. Any other address that presents no
    certificate makes the check inconclusive.

    A handshake does not reveal client certificates, such as that of a kubelet for the API server,
    or of the API server for etcd.
    """
    listeners = served(cluster)
    answers = ask(listeners)
    addresses = (
        ", ".join(f"{listener.host}:{listener.port}" for listener in listeners[:3])
        or "no address is listed"
    )
    description = (
        f"a TLS handshake returns a certificate ({addresses}{', …' if listeners[3:] else ''})"
    )
    has_certificate = any(answer.certificate for answer in answers)
    if judge.control(has_certificate, description, remedy=control_plane.UNREACHABLE):
        judge_validity(judge, answers, control_plane.server_time(cluster), goals["certificate"])


def judge_validity(
    judge: Judge, answers: Sequence[HandshakeResult], now: float, left: float
) -> None:
    """Checks that each certificate is valid at ``now`` (epoch seconds on the server's clock) and for ``left`` more
    seconds.

    A server that presents no certificate makes the check inconclusive. An unreachable kubelet is skipped.
    """
    moment = datetime.fromtimestamp(now, UTC)
    minimum = timedelta(seconds=left)
    for answer in answers:
        name = f"certificate of {answer.listener}"
        ref = ObjectRef.for_name(str(answer.listener))
        certificate = answer.certificate
        if certificate is None:
            report = judge.skipped if answer.listener.component == KUBELET else judge.inconclusive
            report(name, f"no handshake from this machine: {answer.problem}", about=ref)
            continue

        valid, validity = lasting(certificate, moment, minimum)
        judge.that(
            valid,
            name,
            seen=f"{certificate.subject}: {validity}",
            rule=f"it is valid now, and for {minimum.total_seconds() / 86400:g} days from now",
            remedy="renew it (kubeadm certs renew all, then restart the component; for a kubelet, use "
            "rotateCertificates and serverTLSBootstrap), and set an alert before it expires",
            name=str(answer.listener),
            code=validity_code(certificate, moment),
            about=ref,
        )

    ends = [answer.certificate.ends for answer in answers if answer.certificate]
    if ends:
        judge.measure(
            "least validity left", round((min(ends) - moment).total_seconds() / DAY, 2), "d"
        )

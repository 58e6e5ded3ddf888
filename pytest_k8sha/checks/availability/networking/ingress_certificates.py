"""Checks that each host of an Ingress or Gateway listener has a matching certificate that does not expire soon.

The check uses the certificate that the address presents in a TLS handshake. If none is presented for the host, it reads
the Secret, provided that the controller is known to use it, and keeps only the certificate.
"""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.checks.availability.control_plane.certificates import lasting
from pytest_k8sha.clusters.kube.transport import tls_handshake
from pytest_k8sha.clusters.kube.transport.tls_handshake import Certificate
from pytest_k8sha.clusters.providers.base import Listener
from pytest_k8sha.core import commands
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import DAY
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.finding import Finding, Subject, ref_of
from pytest_k8sha.core.kubernetes.endpoints import load_balancer_addresses
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.network import api_only
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.probes.cluster_health import control_plane
from pytest_k8sha.models.routes import gateways as gateway_api
from pytest_k8sha.models.routes.gateways import GatewayObjects, gateway_objects
from pytest_k8sha.models.routes.ingress_classes import INGRESS_CONTROLLERS, classes, controller_of
from pytest_k8sha.models.workloads import partial_inventory
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge

AT_ONCE = 8
"""The maximum number of concurrent handshakes."""


@dataclass(frozen=True)
class IssuerProblem:
    """Why a certificate resource is not Ready. ``overdue`` is false while the issuer may still be working on it."""

    message: str
    overdue: bool


class CertificateIssuer(Protocol):
    """A controller that issues and renews the certificate in a Secret, as requested by a custom resource."""

    name: str
    api_version: str
    kind: str

    def secret_name(self, resource: Object) -> str:
        """Returns the name of the Secret that it writes, in the namespace of the resource."""

    def has_issued(self, resource: Object, certificate: Certificate, host: str) -> bool:
        """Whether a presented certificate was issued for the resource, and the resource names the host."""

    def renews_in_time(self, resource: Object, certificate: Certificate, now: datetime) -> bool:
        """Whether there is still time to renew this certificate. A one-week certificate is never valid for a month."""

    def problem(self, resource: Object, now: datetime) -> IssuerProblem | None:
        """Returns None if the resource is Ready."""


CERTIFICATE_ISSUERS: ExtensionPoint[CertificateIssuer] = ExtensionPoint(
    "IngressSystem.certificate_issuers", CertificateIssuer
)


@dataclass(frozen=True)
class TlsHost:
    """A host of an Ingress with TLS; ``""`` is any host. ``secrets`` are the Secrets that may hold its certificate;
    ``""`` stands for the controller's default certificate."""

    ingress: str
    namespace: str
    host: str
    secrets: tuple[str, ...]
    address: str = ""
    """The load balancer address that its controller reports."""
    controller: str = ""
    """The ``spec.controller`` of its class; ``""`` if unknown."""
    port: int = 443
    problem: str = ""
    """The reason why the controller is not allowed to read the Secrets."""

    @property
    def ref(self) -> ObjectRef | None:
        """The Ingress or Gateway, if ``ingress`` is a `Subject`."""
        return ref_of(self.ingress)

    @property
    def is_listener(self) -> bool:
        """Whether ``ingress`` names a listener of the Gateway API."""
        return self.controller == gateway_api.GROUP

    @property
    def endpoint(self) -> str:
        """The address, with the port unless that is 443."""
        if self.port == 443:
            return self.address
        return f"{self.address}:{self.port}"

    @property
    def secret_keys(self) -> list[tuple[str, str]]:
        """The namespace and name of each Secret. A listener refers to its Secrets as ``NAMESPACE/NAME``."""
        if not self.is_listener:
            return [(self.namespace, secret) for secret in self.secrets]

        keys = []
        for secret in self.secrets:
            namespace, _, name = secret.rpartition("/")
            keys.append((namespace or self.namespace, name))
        return keys

    @property
    def serves_secrets(self) -> bool:
        """Whether the controller is known to present the certificates of the Secrets.

        Not all do: Contour's certificate may be in another namespace, and an AWS ALB takes its certificate from ACM
        (https://kubernetes-sigs.github.io/aws-load-balancer-controller/latest/guide/ingress/cert_discovery/).
        """
        return self.is_listener or any(
            self.controller.endswith(c.serves_secrets) for c in INGRESS_CONTROLLERS
        )

    def __str__(self) -> str:
        return f"{self.ingress} for {self.host or 'any host'}"


@dataclass(frozen=True)
class CertificateSources:
    """The certificates from TLS handshakes and from Secrets, and the resources of the certificate issuers."""

    shown: Mapping[tuple[str, str], Certificate]
    """The presented certificates, by `TlsHost.endpoint` and host."""
    held: Callable[[str, str], Certificate | str]
    """Returns the certificate in a Secret (by namespace and name), or the reason why there is none. Raises
    `Inconclusive` if the Secret cannot be read."""
    orders: Mapping[tuple[str, str], Object]
    """The resources of `CERTIFICATE_ISSUERS`, by namespace and Secret."""


def of_gateways(gateways: GatewayObjects) -> Iterator[TlsHost | Finding]:
    """Yields the hosts for which the listeners terminate TLS, and a result for each listener that is not checked."""
    yield from gateways.unreadable(*gateway_api.PARENTS, *gateway_api.HOSTNAME_ROUTES)
    for listener in gateways.routes_by_listener:
        if listener.passthrough:
            reason = "it passes TLS through; the backend has the certificate"
            yield Finding.skipped(listener, reason, about=listener.parent)
        elif listener.spec["protocol"] in {"HTTPS", "TLS"}:
            try:
                yield from _of_listener(gateways, listener)
            except Inconclusive as error:
                yield Finding.inconclusive(listener, error.problem, about=listener.parent)


def _of_listener(gateways: GatewayObjects, listener: gateway_api.Listener) -> Iterator[TlsHost]:
    """Yields the hosts of one listener. Raises `Inconclusive` if a required object is unreadable."""
    secrets = [each for each in listener.certificates if (each.group, each.kind) == ("", "Secret")]
    granted = [target for target in secrets if gateways.is_granted(listener.parent, target)]
    refused = [target for target in secrets if target not in granted]
    problem = "; ".join(f"no ReferenceGrant allows its reference to {each}" for each in refused)
    names = tuple(f"{target.namespace}/{target.name}" for target in granted) or ("",)

    status = gateway_api.mapping(gateways.gateway_of(listener.parent), "status")
    addresses = (
        entry["value"]
        for entry in gateway_api.mappings(status, "addresses")
        if entry.get("type", "IPAddress") in {"IPAddress", "Hostname"}
    )
    address = next(addresses, "")

    owner = Subject(listener, listener.parent)
    namespace = namespace_of(listener.parent)
    port = listener.spec["port"]
    for host in gateways.hosts_of(listener):
        yield TlsHost(owner, namespace, host, names, address, gateway_api.GROUP, port, problem)


def of(ingress: Object, controller: str = "") -> Iterator[TlsHost]:
    """Returns the hosts of ``spec.tls``. An entry without hosts covers the rule hosts that no other entry lists."""
    spec = ingress["spec"]
    secrets_by_host: dict[str, list[str]] = {}
    default_secrets = []
    for entry in spec.get("tls") or []:
        secret = entry.get("secretName") or ""
        hosts = entry.get("hosts") or []
        for host in hosts:
            secrets_by_host.setdefault(host, []).append(secret)
        if not hosts:
            default_secrets.append(secret)

    if default_secrets:
        for rule in spec.get("rules") or [{}]:
            secrets_by_host.setdefault(rule.get("host") or "", default_secrets)

    address = next(iter(load_balancer_addresses(ingress)), "")
    for host, secrets in secrets_by_host.items():
        name = Subject(subject(ingress), ingress)
        yield TlsHost(
            name, ingress["metadata"]["namespace"], host, tuple(secrets), address, controller
        )


@check(
    "AVL-CRT-002",
    "Every host of an Ingress or Gateway has a certificate for its name, valid now and for another month",
    severity="high",
    impact="observe",
    why="Browsers refuse to open a site whose certificate has expired or belongs to another host.",
    remedy="Renew the certificate automatically, for example with cert-manager, and alert when a renewal fails.",
    controls=["SOC2:A1.2", "ISO-27001:A.8.24", "NIST-800-53r5:SC-12", "PCI-DSS-4:4.2.1", "DORA:9"],
    causes=[
        Cause(
            "ingress-certificate", "broken", "{object} {has|have} no valid certificate for a host"
        ),
        Cause("certificate-expires", code="certificate-expires-soon"),
    ],
    reads=[*permissions.WORKLOADS, *permissions.ROUTES, "secrets"],
    needs_cluster="certificates",
    tags=["reads-uncopied-values"],
)
def check_hosts(
    cluster: ConnectedCluster, namespaces: list[str], judge: Judge, goals: Mapping[str, float]
) -> None:
    """The check covers every host in `spec.tls` of an Ingress. The certificate must match the host,
    and must remain valid for the duration of the goal `certificate`. For a Gateway, it checks the
    certificate of each HTTPS or TLS listener for the host names of its routes, at the Gateway's
    address or in its Secrets.

    The check gets the certificate by a TLS handshake with the address in the Ingress status. If
    that returns no certificate for the host, it reads the Secret, and discards the private key that
    the API returns with it. In that case the result is inconclusive if the user may not read the
    Secret, or if the controller is not known to serve it. ingress-nginx, Traefik and the NGINX
    Ingress Controller serve the Secret. An AWS ALB gets its certificate from ACM.

    A certificate that cert-manager renews may expire sooner, as long as its renewal is not overdue.
    This also applies if the Secret was copied from another namespace or belongs to the controller.
    A Certificate that has not been *Ready* for an hour fails.
    """
    selected = partial_inventory.read(cluster, namespaces, judge).ingresses
    gateways = of_gateways(gateway_objects(cluster, namespaces))
    judge.add(judge_hosts(cluster, selected, goals["certificate"], gateways))


def judge_hosts(
    cluster: ConnectedCluster,
    ingresses: Iterable[Object],
    left: float,
    gateways: Iterable[TlsHost | Finding] | None = None,
) -> Iterator[Finding]:
    """Checks every host. Certificates must be valid for ``left`` seconds from now, by the server's clock.

    ``gateways`` is what `of_gateways` returns. Raises `NotEvaluated` if no Ingress or listener has TLS.
    """
    kinds: Mapping[str, Object] = {}
    with suppress(RequestError):  # handshakes work even if the controllers are unknown
        kinds = classes(cluster)

    tls_hosts = [
        tls_host for ingress in ingresses for tls_host in of(ingress, controller_of(ingress, kinds))
    ]
    listeners = list(gateways or ())
    tls_hosts += [entry for entry in listeners if isinstance(entry, TlsHost)]
    unchecked = [entry for entry in listeners if not isinstance(entry, TlsHost)]
    yield from unchecked
    if not tls_hosts:
        if unchecked:
            return
        raise NotEvaluated("there is no Ingress with spec.tls, and no Gateway listener with TLS")

    presented: dict[tuple[str, str], Certificate] = {}
    if api_only.is_enforced():
        reason = f"{api_only.OPTION} does not allow TLS handshakes, so only stored certificates are checked"
        yield Finding.skipped(ObjectRef.for_name("served certificates"), reason)
    else:
        presented = _presented_certificates(cluster, tls_hosts)

    managed, unread = _managed_certificates(cluster)
    sources = CertificateSources(
        presented,
        cache(lambda namespace, name: _secret_certificate(cluster, namespace, name)),
        managed,
    )
    moment = datetime.fromtimestamp(control_plane.server_time(cluster), UTC)
    for tls_host in tls_hosts:
        finding = judged(tls_host, sources, moment, timedelta(seconds=left))
        if finding.is_passed and unread:
            reason = f"{finding.seen}, but its renewal may be failing: {unread}"
            finding = Finding.skipped(tls_host, reason)
        yield finding


def _presented_certificates(
    cluster: ConnectedCluster, tls_hosts: Sequence[TlsHost]
) -> dict[tuple[str, str], Certificate]:
    """Returns the certificate that each address presents for each host. An address that fails the first handshake is
    not retried."""
    sockets = {tls_host.endpoint: (tls_host.address, tls_host.port) for tls_host in tls_hosts}

    def handshake(endpoint: tuple[str, str]) -> Certificate | None:
        key, host = endpoint
        listener = Listener(
            "ingress controller", -1, *cluster.provider.dial(cluster.state, *sockets[key])
        )
        # A wildcard is not a server name, so request a name that it covers.
        return tls_handshake.ask(listener, name=host.replace("*", "k8sha")).certificate

    endpoints = {(tls_host.endpoint, tls_host.host) for tls_host in tls_hosts if tls_host.address}
    # Try one host of each address first, so that an unreachable address costs one timeout only.
    first = list({endpoint[0]: endpoint for endpoint in sorted(endpoints)}.values())
    certificates = dict(zip(first, parallel_map(handshake, first, workers=AT_ONCE), strict=True))
    reached = {address for (address, _), certificate in certificates.items() if certificate}
    remaining = sorted(
        endpoint for endpoint in endpoints - certificates.keys() if endpoint[0] in reached
    )
    certificates |= dict(
        zip(remaining, parallel_map(handshake, remaining, workers=AT_ONCE), strict=True)
    )
    return {endpoint: certificate for endpoint, certificate in certificates.items() if certificate}


def _secret_certificate(cluster: ConnectedCluster, namespace: str, name: str) -> Certificate | str:
    """Returns the certificate in a Secret, or why it has none. Raises `Inconclusive` if that is unknown."""
    from cryptography import x509

    if not name:
        raise Inconclusive(
            "it names no Secret, and its controller presented no certificate for the host"
        )

    try:
        secret = cluster.resource("v1", "Secret").find(name, namespace)
    except RequestError as error:
        problem = (
            f"this machine can read neither the presented certificate nor Secret {name}: {error}"
        )
        raise Inconclusive(problem) from error

    if secret is None:
        return f"there is no Secret {name}"

    try:
        chain = x509.load_pem_x509_certificates(
            base64.b64decode((secret.get("data") or {}).get("tls.crt") or "")
        )
    except ValueError:
        return f"Secret {name} holds no certificate in tls.crt"
    return Certificate.of(chain[0])  # the leaf certificate comes first


def _managed_certificates(cluster: ConnectedCluster) -> tuple[dict[tuple[str, str], Object], str]:
    """Returns the resources of the installed issuers by Secret, and the reason if some could not be listed."""
    resources = {}
    unread = ""
    for issuer in CERTIFICATE_ISSUERS:
        try:
            listed = cluster.snapshot.list(issuer.api_version, issuer.kind)
        except NotEvaluated:  # the issuer is not installed
            continue
        except RequestError as error:
            unread = f"cannot list the kind {issuer.kind} of {issuer.name}: {error}"
            continue

        for resource in listed:
            resources[resource["metadata"]["namespace"], issuer.secret_name(resource)] = resource
    return resources, unread


def _issuer_of(resource: Object) -> CertificateIssuer:
    """Returns the issuer that best matches the API version and kind of a resource."""
    version = resource.get("apiVersion")
    kind = resource.get("kind")
    return max(
        CERTIFICATE_ISSUERS, key=lambda issuer: (issuer.api_version == version, issuer.kind == kind)
    )


def judged(
    entrance: TlsHost, sight: CertificateSources, moment: datetime, minimum: timedelta
) -> Finding:
    """Checks the certificate of one host, and the status of its issuer's resource, if there is one."""
    try:
        certificate = _find_certificate(entrance, sight)
    except Inconclusive as error:
        managed = _managed_certificate(entrance, sight)
        finding = Finding.inconclusive(entrance, error.problem)
    else:
        managed = _managed_certificate(entrance, sight, certificate)
        finding = _check_validity(entrance, certificate, moment, minimum, managed)

    if managed is None:
        return finding

    issuer = _issuer_of(managed)
    problem = issuer.problem(managed, moment)
    if problem is None:
        return finding

    observation = (
        f"{finding.seen}; {issuer.name}: {subject(managed)} is not Ready: {problem.message}"
    )
    if not finding.is_passed:
        return replace(finding, seen=observation)
    if not problem.overdue:
        return Finding.inconclusive(entrance, observation)

    command = commands.command("kubectl describe {}", issuer.kind.lower())
    remedy = f"find the cause with `{command}`: the current certificate will not be renewed"
    rule = f"the {issuer.kind} that {issuer.name} renews is Ready"
    return Finding.failed(
        entrance, observation, rule=rule, remedy=remedy, code="certificate-not-ready"
    )


def _managed_certificate(
    tls_host: TlsHost, sources: CertificateSources, certificate: Certificate | str = ""
) -> Object | None:
    """Returns the issuer's resource for the host's Secret, or else the one for the presented certificate: Secrets may
    be copied to other namespaces, and a controller may have one certificate for all hosts."""
    if tls_host.serves_secrets:
        for key in tls_host.secret_keys:
            if key in sources.orders:
                return sources.orders[key]

    if isinstance(certificate, str):
        return None

    for resource in sources.orders.values():
        if _issuer_of(resource).has_issued(resource, certificate, tls_host.host):
            return resource
    return None


def _check_validity(
    tls_host: TlsHost,
    certificate: Certificate | str,
    moment: datetime,
    minimum: timedelta,
    managed: Object | None,
) -> Finding:
    """Checks that a certificate is valid for ``minimum``, or that its issuer will renew it in time.

    ``certificate`` is a string if there is none, and then gives the reason. ``managed`` is the
    issuer's resource for it.
    """
    if isinstance(certificate, str):
        valid = False
        validity = certificate
        code = "missing-reference-grant" if tls_host.problem else "no-certificate"
    else:
        is_current = certificate.begins <= moment < certificate.ends
        code = "certificate-expires-soon" if is_current else "certificate-not-valid"
        valid, validity = lasting(certificate, moment, minimum)
        if (
            not valid
            and managed
            and (issuer := _issuer_of(managed)).renews_in_time(managed, certificate, moment)
        ):
            valid = True
            validity = f"{validity}, and {issuer.name} renews it in time"

    field = "tls.certificateRefs" if tls_host.is_listener else "spec.tls"
    rule = f"it has a certificate for the host, valid now and for {minimum.total_seconds() / DAY:g} days from now"
    if tls_host.problem:
        remedy = (
            "create a ReferenceGrant in the namespace of the Secret; AVL-SEL-002 gives its fields"
        )
    else:
        remedy = (
            f"put a certificate for the host into the Secret that {field} names, and renew it automatically, "
            "for example with cert-manager"
        )
    return Finding.that(valid, tls_host, validity, rule=rule, remedy=remedy, code=code)


def _find_certificate(tls_host: TlsHost, sources: CertificateSources) -> Certificate | str:
    """Returns the certificate that clients receive, or the reason why none is valid for the host. Raises `Inconclusive`
    if that is unknown."""
    if tls_host.problem:
        return tls_host.problem

    host = tls_host.host
    # Other hosts get the default certificate.
    presented = sources.shown.get((tls_host.endpoint, host)) if host else None
    if presented and presented.is_for(host):
        return presented

    observation = "this machine gets no certificate"
    if presented:
        observation = f"{tls_host.address} presents a certificate for {_describe_hosts(presented)}"
    if not tls_host.serves_secrets:
        name = tls_host.controller or "of no known class"
        problem = f"{observation}, and its controller ({name}) is not known to take its certificate from the Secret"
        raise Inconclusive(problem)

    certificates = [sources.held(*key) for key in tls_host.secret_keys]
    reasons = []
    for certificate in certificates:
        if isinstance(certificate, str):
            reasons.append(certificate)
        elif not certificate.is_for(host):
            reasons.append(f"its certificate is for {_describe_hosts(certificate)}")
        elif presented:
            explanation = "its controller does not use it, or this machine reaches another server at that address"
            raise Inconclusive(f"{observation}, and the Secret has one for the host: {explanation}")
        else:
            return certificate

    return "; ".join(reasons)


def _describe_hosts(certificate: Certificate) -> str:
    return ", ".join(certificate.names) or f"no host ({certificate.subject})"

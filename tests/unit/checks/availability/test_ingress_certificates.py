"""Certificates of Ingresses: which one users see, and what cert-manager says of it."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from socket import create_server
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography import x509

from pytest_k8sha.checks.availability.networking import ingress_certificates
from pytest_k8sha.checks.availability.networking.ingress_certificates import (
    CertificateSources,
    TlsHost,
)
from pytest_k8sha.clusters.kube.transport.tls_handshake import Certificate
from pytest_k8sha.clusters.providers.local.certs import Authority, write
from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.network import api_only
from tests.unit.workload_sample import thing

NOW = datetime(2026, 3, 1, tzinfo=UTC)
MONTH = timedelta(days=30)


def ingress(
    *tls: dict[str, Any], hosts: tuple[str, ...] = ("a.example",), address: str = ""
) -> dict[str, Any]:
    made = thing("Ingress", tls=list(tls), rules=[{"host": host} for host in hosts])
    return made | {"status": {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}}


def test_every_host_has_its_secret() -> None:
    """Those that are named have that Secret; an entry without hosts is for the other rules, and a rule may be for any
    host."""
    one = ingress(
        {"hosts": ["a.example"], "secretName": "a"},
        {"secretName": "rest"},
        hosts=("a.example", "b.example", ""),
    )
    found = {entrance.host: entrance.secrets for entrance in ingress_certificates.of(one)}
    assert found == {"a.example": ("a",), "b.example": ("rest",), "": ("rest",)}
    assert not list(ingress_certificates.of(ingress()))
    cluster: Any = SimpleNamespace(snapshot=SimpleNamespace(list=lambda *_: []))
    with pytest.raises(NotEvaluated, match=r"no Ingress with spec\.tls"):
        list(ingress_certificates.judge_hosts(cluster, [ingress()], 1.0))


@pytest.mark.parametrize(
    ("host", "names", "ok"),
    [
        ("a.example", ("b.example", "A.example"), True),
        ("a.example", ("*.example",), True),
        ("*.a.example", ("*.a.example",), True),
        ("", ("b.example",), True),
        ("a.example", (), False),  # clients have not looked at its common name for years
        ("b.a.example", ("*.example",), False),
        ("example", ("*.example",), False),
        ("*.a.example", ("b.a.example",), False),
    ],
)
def test_whose_certificate_it_is(host: str, names: tuple[str, ...], ok: bool) -> None:
    """A wildcard stands for one label, and for a host that is one itself only the same will do."""
    assert certificate(90, *names).is_for(host) is ok


def certificate(days: float, *names: str) -> Certificate:
    return Certificate("CN=a.example", NOW - timedelta(days=1), NOW + timedelta(days=days), names)


def judged(
    held: Certificate | str | Exception,
    shown: Certificate | None = None,
    order: dict[str, Any] | None = None,
    host: str = "a.example",
    controller: str = "k8s.io/ingress-nginx",
    key: tuple[str, str] = ("shop", "web"),
) -> Finding:
    def look(*_: str) -> Certificate | str:
        if isinstance(held, Exception):
            raise held
        return held

    seen = {("192.0.2.1", host): shown} if shown else {}
    sight = CertificateSources(seen, look, {key: order} if order else {})
    entrance = TlsHost("Ingress shop/web", "shop", host, ("web",), "192.0.2.1", controller)
    return ingress_certificates.judged(entrance, sight, NOW, MONTH)


GOOD = certificate(31, "a.example")
LATE = certificate(20, "a.example")
OTHER = certificate(90, "b.example")
UNREAD = Inconclusive("Secret web cannot be read")


@pytest.mark.parametrize(
    ("held", "shown", "verdict", "says"),
    [
        (GOOD, None, Verdict.PASSED, "31 days"),
        (LATE, None, Verdict.FAILED, "20 days"),
        (certificate(-0.5, "a.example"), None, Verdict.FAILED, "expired"),
        (OTHER, None, Verdict.FAILED, "b.example"),
        ("there is no Secret web", None, Verdict.FAILED, "there is no Secret web"),
        (UNREAD, None, Verdict.INCONCLUSIVE, "cannot be read"),
        (UNREAD, GOOD, Verdict.PASSED, "31 days"),  # no Secret is read for what anybody is shown
        (GOOD, LATE, Verdict.FAILED, "20 days"),
        (GOOD, OTHER, Verdict.INCONCLUSIVE, "192.0.2.1"),
        (OTHER, OTHER, Verdict.FAILED, "b.example"),
        (UNREAD, OTHER, Verdict.INCONCLUSIVE, "cannot be read"),
    ],
)
def test_what_users_are_shown_counts(
    held: Any, shown: Certificate | None, verdict: Verdict, says: str
) -> None:
    """The Secret tells where no server shows a certificate for the host; where the two differ, it is open which one is
    served."""
    seen = judged(held, shown)
    assert seen.verdict is verdict
    assert says in seen.seen


@pytest.mark.parametrize("controller", ["ingress.k8s.aws/alb", "projectcontour.io/contour", ""])
@pytest.mark.parametrize("held", [GOOD, LATE, OTHER, "there is no Secret web"])
def test_a_secret_that_the_controller_may_not_serve_is_not_judged(
    controller: str, held: Any
) -> None:
    """An ALB has its certificate from elsewhere; what it shows counts as any controller's does."""
    for shown in (None, OTHER):
        seen = judged(held, shown, controller=controller)
        assert seen.is_inconclusive
        assert "is not known to take its certificate from the Secret" in seen.seen
    assert [judged(held, shown, controller=controller).verdict for shown in (GOOD, LATE)] == [
        Verdict.PASSED,
        Verdict.FAILED,
    ]


@pytest.mark.parametrize("shown", [True, False])
def test_the_controller_is_that_of_the_class(shown: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Classes that may not be read leave it open, and do not end the look."""

    def look(_: str, kind: str) -> list[dict[str, Any]]:
        if kind == "IngressClass" and shown:
            return [{"metadata": {"name": "nginx"}, "spec": {"controller": "k8s.io/ingress-nginx"}}]
        raise ApiError(403, method="GET", path="/apis", reason="Forbidden")

    monkeypatch.setattr(
        ingress_certificates.control_plane, "server_time", lambda _: NOW.timestamp()
    )
    one = ingress({"hosts": ["a.example"], "secretName": "web"})
    one["spec"]["ingressClassName"] = "nginx"
    secrets = SimpleNamespace(find=lambda *_: None)
    cluster: Any = SimpleNamespace(snapshot=SimpleNamespace(list=look), resource=lambda *_: secrets)
    (seen,) = ingress_certificates.judge_hosts(cluster, [one], 1.0)
    assert seen.verdict is (Verdict.FAILED if shown else Verdict.INCONCLUSIVE)


def test_api_only_names_the_handshakes_and_still_checks_the_secret(monkeypatch):
    monkeypatch.setattr(
        ingress_certificates.control_plane, "server_time", lambda _: NOW.timestamp()
    )
    nginx = {"metadata": {"name": "nginx"}, "spec": {"controller": "k8s.io/ingress-nginx"}}
    web = ingress({"hosts": ["a.example"], "secretName": "deleted"})
    web["spec"]["ingressClassName"] = "nginx"
    web["status"] = {"loadBalancer": {"ingress": [{"ip": "127.0.0.1"}]}}
    cluster = SimpleNamespace(
        snapshot=SimpleNamespace(list=lambda _, kind: [nginx] if kind == "IngressClass" else []),
        resource=lambda *_: SimpleNamespace(find=lambda *_: None),
    )

    with api_only.enforced():
        findings = list(ingress_certificates.judge_hosts(cluster, [web], 1.0))

    assert [finding.verdict for finding in findings] == [Verdict.NOT_EVALUATED, Verdict.FAILED]


def test_a_controllers_own_certificate_proves_nothing() -> None:
    """To who asks for no host it shows that, whatever became of the Secret."""
    assert judged("there is no Secret web", GOOD, host="").is_failed


def order(ready: bool, since: timedelta, **status: Any) -> dict[str, Any]:
    condition = {"type": "Ready", "status": str(ready), "message": "the issuer says no"}
    condition["lastTransitionTime"] = (NOW - since).isoformat()
    return {**thing("Certificate"), "status": {"conditions": [condition], **status}}


@pytest.mark.parametrize(
    ("held", "since", "verdict"),
    [
        (GOOD, 2.0, Verdict.FAILED),
        (GOOD, 0.5, Verdict.INCONCLUSIVE),
        (LATE, 0.5, Verdict.FAILED),
        (UNREAD, 2.0, Verdict.INCONCLUSIVE),
    ],
)
def test_what_cert_manager_cannot_make(held: Any, since: float, verdict: Verdict) -> None:
    """Its word is told whatever else was seen; what is not Ready for an hour is a breach by itself."""
    seen = judged(held, order=order(ready=False, since=timedelta(hours=since)))
    assert seen.verdict is verdict
    assert all(value in seen.seen for value in ("Certificate shop/web", "the issuer says no"))


@pytest.mark.parametrize(
    ("due", "ends", "verdict"),
    [
        (5.0, 20.0, Verdict.PASSED),
        (-0.01, 20.0, Verdict.PASSED),  # it is being made
        (-1.0, 20.0, Verdict.FAILED),  # nobody made it
        (5.0, 80.0, Verdict.FAILED),  # another certificate is renewed, and this one shown
    ],
)
def test_a_short_certificate_may_be_renewed_in_time(
    due: float, ends: float, verdict: Verdict
) -> None:
    """One of 45 days is never valid for a month for long; what counts is that it is not overdue."""
    status = {"renewalTime": NOW + timedelta(days=due), "notAfter": NOW + timedelta(days=ends)}
    timestamps = {
        name: moment.isoformat().replace("+00:00", "Z") for name, moment in status.items()
    }
    assert (
        judged(LATE, order=order(ready=True, since=timedelta(days=9), **timestamps)).verdict
        is verdict
    )


@pytest.mark.parametrize(
    ("names", "ends", "ready", "verdict"),
    [
        (["*.example"], 20.0, True, Verdict.PASSED),
        (["*.example"], 20.0, False, Verdict.FAILED),
        (["*.example"], 21.0, True, Verdict.FAILED),  # what it made is not what users see
        (["b.example"], 20.0, True, Verdict.FAILED),
        ([], 20.0, True, Verdict.FAILED),
    ],
)
@pytest.mark.parametrize("controller", ["k8s.io/ingress-nginx", "ingress.k8s.aws/alb"])
def test_an_order_is_known_by_what_it_made(
    names: list[str], ends: float, ready: bool, verdict: Verdict, controller: str
) -> None:
    """The Secret of a wildcard is copied from elsewhere, or is the controller's own: no order is for the Ingress's."""
    status = {"renewalTime": NOW + timedelta(days=5), "notAfter": NOW + timedelta(days=ends)}
    made = order(
        ready, timedelta(days=9), **{name: moment.isoformat() for name, moment in status.items()}
    )
    made["spec"]["dnsNames"] = names
    wildcard = certificate(20, "*.example", "b.example")
    assert (
        judged(UNREAD, wildcard, made, controller=controller, key=("certs", "wildcard")).verdict
        is verdict
    )


def test_a_certificate_for_an_unserved_secret_says_nothing() -> None:
    """Users of an ALB do not see what cert-manager could not make."""
    failed = order(ready=False, since=timedelta(days=9))
    assert judged(UNREAD, GOOD, failed, controller="ingress.k8s.aws/alb").is_passed
    assert judged(UNREAD, None, failed, controller="ingress.k8s.aws/alb").is_inconclusive


def test_a_secret_that_is_not_shown_leaves_it_open() -> None:
    """A refusal says nothing of a certificate; a Secret without one does."""

    def cluster(answer: Any) -> Any:
        def find(*_: str) -> Any:
            if isinstance(answer, Exception):
                raise answer
            return answer

        return SimpleNamespace(resource=lambda *_: SimpleNamespace(find=find))

    refused = ApiError(
        403, method="GET", path="/api/v1/namespaces/shop/secrets/web", reason="Forbidden"
    )
    with pytest.raises(Inconclusive, match="403 Forbidden"):
        ingress_certificates._secret_certificate(cluster(refused), "shop", "web")
    with pytest.raises(Inconclusive, match="names no Secret"):
        ingress_certificates._secret_certificate(cluster(None), "shop", "")
    assert (
        ingress_certificates._secret_certificate(cluster(None), "shop", "web")
        == "there is no Secret web"
    )
    assert (
        ingress_certificates._secret_certificate(cluster({"data": {}}), "shop", "web")
        == "Secret web holds no certificate in tls.crt"
    )


@pytest.fixture
def controller(tmp_path: Path) -> Iterator[int]:
    """A server of TLS that has a certificate for a.example, and one of its own for all else; its port."""
    authority, contexts = Authority.create("ca"), {}
    for name in ("a.example", "ingress.local"):
        write(tmp_path, name, authority.issue(name, hosts=(name,)))
        contexts[name] = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        contexts[name].load_cert_chain(tmp_path / f"{name}.crt", tmp_path / f"{name}.key")

    def choose(link: Any, name: str | None, _: Any) -> None:
        link.context = contexts.get(name or "", contexts["ingress.local"])

    contexts["ingress.local"].sni_callback = choose  # type: ignore[assignment]
    server = create_server(("127.0.0.1", 0))

    def serve() -> None:
        with suppress(OSError):
            while True:
                link, _ = server.accept()
                with (
                    suppress(OSError),
                    contexts["ingress.local"].wrap_socket(link, server_side=True),
                ):
                    pass

    thread = threading.Thread(target=serve, daemon=True)
    thread.start()
    yield server.getsockname()[1]
    server.shutdown(2)
    server.close()
    thread.join(5)


def test_each_host_is_asked_for_by_its_name(controller: int) -> None:
    """A controller chooses the certificate by it; where the port is closed there is none."""
    ports = {"192.0.2.1": controller, "192.0.2.2": 1}
    provider = SimpleNamespace(dial=lambda _, address, __: ("127.0.0.1", ports[address]))
    found = [
        entrance
        for address in ports
        for entrance in ingress_certificates.of(
            ingress({"hosts": ["a.example", "b.example"], "secretName": "web"}, address=address)
        )
    ]
    shown = ingress_certificates._presented_certificates(
        SimpleNamespace(provider=provider, state=None), found
    )  # type: ignore[arg-type]
    assert {place: one.names for place, one in shown.items()} == {
        ("192.0.2.1", "a.example"): ("a.example",),
        ("192.0.2.1", "b.example"): ("ingress.local",),
    }


def test_a_certificate_without_names() -> None:
    """That of a user is for no host."""
    pem = Authority.create("ca").issue("user").cert
    assert Certificate.of(x509.load_pem_x509_certificate(pem.encode())).names == ()


@pytest.mark.parametrize(
    ("error", "verdict"),
    [
        (NotEvaluated("the kind is not served"), Verdict.PASSED),
        (ApiError(403, method="GET", path="certificates"), Verdict.NOT_EVALUATED),
        (ApiError(504, method="GET", path="certificates"), Verdict.NOT_EVALUATED),
    ],
)
def test_a_host_does_not_pass_if_its_renewal_is_unknown(error, verdict, monkeypatch):
    def list_kind(_, kind):
        if kind != "IngressClass":
            raise error
        return [{"metadata": {"name": "nginx"}, "spec": {"controller": "k8s.io/ingress-nginx"}}]

    monkeypatch.setattr(
        ingress_certificates.control_plane, "server_time", lambda _: NOW.timestamp()
    )
    monkeypatch.setattr(ingress_certificates, "_secret_certificate", lambda *_: GOOD)
    web = ingress({"hosts": ["a.example"], "secretName": "web"})
    web["spec"]["ingressClassName"] = "nginx"
    cluster = SimpleNamespace(snapshot=SimpleNamespace(list=list_kind))

    [finding] = ingress_certificates.judge_hosts(cluster, [web], 1.0)
    assert finding.verdict is verdict

"""The guard that keeps tests from dialling outside refuses what it must. No packet is sent here: where it did not
refuse, no code would go on to dial."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest

from pytest_k8sha.core.model import METADATA_SERVICE
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.connections.probing.agnhost import dial
from tests.boundary import pods
from tests.boundary.sitecustomize import REFUSED, OutsideRefused, is_inside, nothing_refused, watch

OUTSIDE = "198.51.100.7"
"""Of TEST-NET-2 (RFC 5737)."""


@pytest.fixture(autouse=True)
def told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """What is refused on purpose is written down elsewhere, and fails no test."""
    file = tmp_path / "refused"
    file.touch()
    monkeypatch.setenv(REFUSED, str(file))
    return file


@pytest.mark.parametrize(
    ("event", "args"),
    [
        ("socket.connect", (None, (OUTSIDE, 80))),
        ("socket.connect", (None, (METADATA_SERVICE, 80))),
        ("socket.connect", (None, ("2001:db8::7", 80, 0, 0))),
        ("socket.connect", (None, (f"::ffff:{OUTSIDE}", 80, 0, 0))),
        ("socket.sendto", (None, (OUTSIDE, 53))),
        ("socket.getaddrinfo", ("www.example.com", 443, 0, 0, 0)),
        ("socket.getaddrinfo", (b"www.example.com", 443, 0, 0, 0)),
    ],
)
def test_what_leads_outside_is_refused(event: str, args: tuple[Any, ...], told: Path) -> None:
    """An address of another machine, and a name that only a name server knows; each is written down, and then fails the
    test that it belongs to, also where the code took the refusal for an answer."""
    with (
        pytest.raises(AssertionError, match="no test dials an address outside"),
        nothing_refused(told),
    ):
        with pytest.raises(OutsideRefused, match="which is outside"):
            watch(event, args)


def test_what_stays_inside_is_let_through(told: Path) -> None:
    """This machine by all its addresses, a socket that is a file, an address in place of a name."""
    with nothing_refused(told):
        for host in ("127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1", "0.0.0.0", "localhost"):  # noqa: S104
            assert is_inside(host), host
        watch("socket.connect", (None, "/run/x.sock"))
        watch("socket.getaddrinfo", (OUTSIDE, 80, 0, 0, 0))
        watch("socket.getaddrinfo", (None, 80, 0, 0, 0))


def test_children_are_under_the_same_rule(told: Path) -> None:
    """Python puts the guard into each child at its start: the event alone is raised, and there is no socket."""
    code = f"import sys; sys.audit('socket.connect', None, ('{OUTSIDE}', 80))"
    done = processes.run([sys.executable, "-c", code], timeout=60, check=False)
    assert done.code == 1
    assert "OutsideRefused" in done.stderr
    assert OUTSIDE in told.read_text()


def test_this_process_is_under_it() -> None:
    """The hook is there, and not only the function."""
    with pytest.raises(OutsideRefused):
        sys.audit("socket.connect", None, (OUTSIDE, 80))


def container(**more: Any) -> dict[str, Any]:
    return {"spec": {"containers": [{"name": "main", "image": "x", **more}]}}


@pytest.mark.parametrize(
    "body",
    [
        container(args=["connect", f"{OUTSIDE}:80", "--timeout=2s"]),
        container(args=["connect", "www.example.com:80"]),
        container(command=["wget", "https://www.example.com/"]),
        container(env=[{"name": "SERVER", "value": f"tcp://{OUTSIDE}:5432"}]),
        container(livenessProbe={"httpGet": {"port": 80, "host": METADATA_SERVICE}}),
        {"spec": {"type": "ExternalName", "externalName": "www.example.com"}},
        {"spec": {"type": "ExternalName", "externalName": METADATA_SERVICE}},
        {"subsets": [{"addresses": [{"ip": OUTSIDE}]}]},
        {"endpoints": [{"addresses": [OUTSIDE]}]},
        {"webhooks": [{"clientConfig": {"url": "https://listener.example.com/"}}]},
    ],
)
def test_a_cluster_is_not_configured_to_dial_outside(body: dict[str, Any]) -> None:
    """An object that would make a pod, a kubelet or the API server dial is refused, and its rehearsal is not."""
    pods.inspect("POST", "/api", {"dryRun": "All"}, body)
    with pytest.raises(OutsideRefused, match="make the cluster dial"):
        pods.inspect("POST", "/api", None, body)


@pytest.mark.parametrize(
    "host",
    ["10.244.1.7", "10.96.0.10", "127.0.0.1", "web", "web.shop.svc", "web.shop.svc.cluster.local."],
)
def test_pods_may_dial_their_clusters(host: str) -> None:
    """Pods and services by address and by name, by all ways to tell them; a policy about the world dials no address."""
    for place in (host, f"{host}:80"):
        pods.inspect(
            "POST", "/api", None, container(args=["connect", place], command=[f"http://{place}/"])
        )
        pods.inspect("GET", "/api/pods/x/exec", {"command": ["connect", place]}, None)
    pods.overhear(f"GET {dial(host, 80, 'http', b'x')} HTTP/1.1".encode())
    pods.inspect(
        "POST", "/api", None, {"spec": {"egress": [{"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}]}}
    )


def test_an_agent_is_not_configured_to_dial_outside() -> None:
    """By each way to tell it, and by a command in a pod."""
    onward = quote(f"127.0.0.1:80/redirect?location={quote(f'https://{OUTSIDE}/')}#", safe="")
    for path in (
        dial(METADATA_SERVICE, 80, "http", b"x"),
        dial(OUTSIDE, 53, "udp", b"x"),
        f"/checknosnat?target={onward}",
    ):
        with pytest.raises(OutsideRefused, match="a pod was to be told"):
            pods.overhear(f"GET {path} HTTP/1.1\r\n".encode())
    with pytest.raises(OutsideRefused):
        pods.inspect("GET", "/api/pods/x/exec", {"command": ["connect", f"{OUTSIDE}:80"]}, None)

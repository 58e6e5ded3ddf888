"""What a server is sent for the user of a kubeconfig, as kubectl would send it: every request reaches the address that
it names, and none goes out without the credentials that it should have."""

from __future__ import annotations

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.kube.auth.credential_source import Credential, CredentialSource
from pytest_k8sha.clusters.kube.auth.user_credentials import FILE_PERIOD
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.kubeconfig import Context
from pytest_k8sha.clusters.kube.transport.connection import SharedConnector
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, UsageError
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.core.wait import eventually
from tests.loopback_tls import cluster_entry, server_context

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

VERSION = "client.authentication.k8s.io/v1"
NEVER = "2099-01-01T00:00:00Z"


@dataclass
class Recorder:
    """A server on the loopback address that writes down who asked, and refuses some tokens."""

    url: str = ""
    requests: list[list[tuple[str, str]]] = field(default_factory=list)
    refused: set[str] = field(default_factory=set)

    def headers(self, prefix: str = "") -> list[list[tuple[str, str]]]:
        names = ("authorization", "impersonate")
        return [
            [
                (name, value)
                for name, value in request
                if name.lower().startswith(names) and name.startswith(prefix)
            ]
            for request in self.requests
        ]

    @property
    def tokens(self) -> list[str]:
        return [
            {name.lower(): value for name, value in r}.get("authorization", "")
            for r in self.requests
        ]


@pytest.fixture
def servers() -> Iterator[list[Recorder]]:
    """Two of them."""
    recorders, running = [], []
    for _ in range(2):
        recorder = Recorder()

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            owner = recorder

            def do_GET(self) -> None:
                self.owner.requests.append(list(self.headers.items()))
                refused = self.headers.get("authorization") in self.owner.refused
                body = json.dumps(
                    {"kind": "Status"} if refused else {"server": self.owner.url}
                ).encode()
                self.send_response(401 if refused else 200)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_: object) -> None: ...

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.socket = server_context().wrap_socket(server.socket, server_side=True)
        recorder.url = f"https://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        recorders.append(recorder)
        running.append(server)
    yield recorders
    for server in running:
        server.shutdown()
        server.server_close()


def client(
    server: Recorder,
    folder: Path,
    user: Mapping[str, Any],
    cluster: Mapping[str, Any] | None = None,
) -> Client:
    config = {
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "clusters": [{"name": "k", "cluster": {**cluster_entry(server.url), **(cluster or {})}}],
        "users": [{"name": "u", "user": dict(user)}],
        "current-context": "c",
    }
    context = Context("c", config)
    guard = Guard("c", Impact.OBSERVE, Run("run-1", "me", 0), look=lambda _: None)
    return Client(context.connector(folder), guard=guard, private=folder)


def plugin(folder: Path, *lines: str, **fields: Any) -> dict[str, Any]:
    """The ``exec`` of a kubeconfig, whose program counts its calls in ``calls``."""
    program = folder / "login.sh"
    program.write_text("\n".join(["#!/bin/sh", f"echo called >> {folder}/calls", *lines]) + "\n")
    program.chmod(0o755)
    return {
        "exec": {
            "apiVersion": VERSION,
            "command": str(program),
            "interactiveMode": "Never",
            **fields,
        }
    }


def prints(**status: str) -> str:
    return f"printf '%s' '{json.dumps({'apiVersion': VERSION, 'kind': 'ExecCredential', 'status': status})}'"


def calls(folder: Path) -> int:
    return len((folder / "calls").read_text().split())


@pytest.mark.parametrize("login", ["none", "token", "tokenFile", "exec", "password"])
def test_the_named_api_server_is_asked(login: str, servers: list[Recorder], tmp_path: Path) -> None:
    """Whatever the login, a request to one API server never ends at the load balancer of the kubeconfig."""
    (tmp_path / "token").write_text("T\n")
    users = {
        "none": {},
        "token": {"token": "T"},
        "tokenFile": {"tokenFile": str(tmp_path / "token")},
        "exec": plugin(tmp_path, prints(token="T")),
        "password": {"username": "u", "password": "p"},
    }
    balancer, server = servers
    direct = client(balancer, tmp_path, users[login]).at(server.url)
    assert [direct.get("/version")["server"] for _ in range(2)] == [server.url] * 2
    assert balancer.requests == []
    if login in {"token", "tokenFile", "exec"}:
        assert server.tokens == ["Bearer T"] * 2


def test_a_plugin_is_run_once_for_all_threads(servers: list[Recorder], tmp_path: Path) -> None:
    """Its credential serves every thread, and each client that is derived."""
    asking = client(
        servers[0], tmp_path, plugin(tmp_path, prints(token="T", expirationTimestamp=NEVER))
    )
    threads = [threading.Thread(target=asking.get, args=("/version",)) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    asking.at(servers[1].url).get("/version")
    assert servers[0].tokens == ["Bearer T"] * 8
    assert calls(tmp_path) == 1


def test_an_ended_or_refused_credential_is_renewed(servers: list[Recorder], tmp_path: Path) -> None:
    """One that has ended before a request, and one that the server refused after it. The refused request is not sent
    again by itself: one call is one request."""
    ended = prints(token="old", expirationTimestamp="2001-01-01T00:00:00Z")
    asking = client(servers[0], tmp_path, plugin(tmp_path, ended))
    asking.get("/version")
    before = calls(tmp_path)
    asking.get("/version")
    assert calls(tmp_path) > before
    plugin(tmp_path, prints(token="new"))
    asking.get("/version")
    servers[0].refused.add("Bearer new")
    with pytest.raises(ApiError):
        asking.get("/version")
    plugin(tmp_path, prints(token="newer"))
    asking.get("/version")
    assert servers[0].tokens[-3:] == ["Bearer new", "Bearer new", "Bearer newer"]


def test_a_certificate_is_renewed_with_its_plugin(servers: list[Recorder], tmp_path: Path) -> None:
    """A client whose threads share one connection pool has another pool once the certificate is another one."""
    authority, made = Authority.create("ca"), []

    def issue() -> None:
        pair = authority.issue("jane")
        plugin(tmp_path, prints(clientCertificateData=pair.cert, clientKeyData=pair.key, token="T"))

    config = Context(
        "c",
        {
            "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
            "clusters": [{"name": "k", "cluster": cluster_entry(servers[0].url)}],
            "users": [{"name": "u", "user": plugin(tmp_path)}],
        },
    )
    connect = SharedConnector(config.connector(tmp_path))
    for _ in range(2):
        issue()
        client = connect()
        assert connect() is client
        made.append(Path(client.tls["cert_file"]).read_text())
        client.source.reject(client.source.credential())
    assert len(set(made)) == 2


def test_threads_share_a_failure_too(tmp_path: Path) -> None:
    """Those that wait while a plugin fails do not start it again, one after the other. A later request does."""
    calls, waiting = [], threading.Event()

    def fetch() -> Credential:
        calls.append(1)
        waiting.wait(10)
        raise EnvironmentFailure("the session has expired")

    source = CredentialSource(fetch)

    def ask(_: int) -> str:
        with pytest.raises(EnvironmentFailure, match="expired"):
            source.credential()
        return "refused"

    with ThreadPoolExecutor(8) as pool:
        answers = pool.map(ask, range(8))
        eventually(lambda: len(pool._threads) == 8 and calls, timeout=10)
        clock.pause(0.2)
        waiting.set()
        assert list(answers) == ["refused"] * 8
    assert len(calls) == 1
    ask(0)
    assert len(calls) == 2


@pytest.mark.usefixtures("fake_clock")
def test_a_token_file_is_read_again(servers: list[Recorder], tmp_path: Path) -> None:
    """After a minute, as it may be renewed. The last token that could be read goes on to count."""
    path = tmp_path / "token"
    path.write_text("first")
    asking = client(servers[0], tmp_path, {"tokenFile": str(path)})
    for content in ("second", "", None):
        asking.get("/version")
        path.unlink() if content is None else path.write_text(content)
        asking.get("/version")
        clock.pause(FILE_PERIOD)
    asking.get("/version")
    assert servers[0].tokens == [f"Bearer {word}" for word in ("first", "first", *["second"] * 5)]


def test_a_pod_has_its_service_account(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only where there is no kubeconfig, and no other context is asked for."""
    (tmp_path / "token").write_text("T")
    monkeypatch.setattr(kubeconfig, "SERVICE_ACCOUNT", tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "none"))
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "::1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "6443")
    assert kubeconfig.names() == ["in-cluster"]
    assert (
        kubeconfig.load().server
        == kubeconfig.load(context="in-cluster").server
        == "https://[::1]:6443"
    )
    with pytest.raises(UsageError):
        kubeconfig.load(context="prod")


@pytest.mark.parametrize(
    ("lines", "fields", "says"),
    [
        (
            ["echo 'SSO session expired' >&2; exit 255"],
            {},
            "exited with code 255: SSO session expired",
        ),
        ([prints()], {}, "neither a token nor a certificate"),
        ([prints(clientKeyData="k")], {}, "neither a token nor a certificate"),
        (["echo no JSON"], {}, "did not print an ExecCredential"),
        (
            [prints(token="T")],
            {"apiVersion": "client.authentication.k8s.io/v1beta1"},
            "returned apiVersion",
        ),
        (
            [prints(token="T")],
            {"apiVersion": "client.authentication.k8s.io/v1alpha1"},
            "apiVersion",
        ),
        ([prints(token="T")], {"interactiveMode": "Always"}, "requires a terminal"),
        (
            [],
            {"command": "k8sha-no-such-login", "installHint": "brew install it"},
            "is not installed.*brew install it",
        ),
    ],
)
def test_without_credentials_nothing_is_sent(
    lines: list[str], fields: dict[str, Any], says: str, servers: list[Recorder], tmp_path: Path
) -> None:
    """A login that fails is an error with its cause, and never a request as `system:anonymous`, whose refusal would be
    taken for a denial of the user."""
    with pytest.raises(EnvironmentFailure, match=says):
        client(servers[0], tmp_path, plugin(tmp_path, *lines, **fields)).get("/version")
    assert servers[0].requests == []


def test_a_login_that_fails_later_is_no_denial(servers: list[Recorder], tmp_path: Path) -> None:
    """The session ends in the middle of a run."""
    asking = client(
        servers[0], tmp_path, plugin(tmp_path, prints(token="T", expirationTimestamp=NEVER))
    )
    asking.get("/version")
    servers[0].refused.add("Bearer T")
    with pytest.raises(ApiError, match="401"):
        asking.get("/version")
    plugin(tmp_path, "echo 'token expired, please run login' >&2; exit 1")
    with pytest.raises(EnvironmentFailure, match="please run login"):
        asking.get("/version")
    assert servers[0].tokens == ["Bearer T"] * 2


def test_what_the_kubeconfig_holds_goes_before_a_plugin(
    servers: list[Recorder], tmp_path: Path
) -> None:
    """As client-go has it: a token is sent, and the plugin is not run."""
    client(servers[0], tmp_path, {"token": "fixed", **plugin(tmp_path, "exit 1")}).get("/version")
    assert servers[0].tokens == ["Bearer fixed"]
    assert not (tmp_path / "calls").exists()


def test_a_token_file_is_read_without_its_last_newline(
    servers: list[Recorder], tmp_path: Path
) -> None:
    """An empty one is an error."""
    path = tmp_path / "token"
    path.write_text(" T\n")
    client(servers[0], tmp_path, {"tokenFile": str(path)}).get("/version")
    assert servers[0].tokens == ["Bearer T"]
    path.write_text("\n")
    with pytest.raises(EnvironmentFailure, match="is empty"):
        client(servers[0], tmp_path, {"tokenFile": str(path)}).get("/version")


def test_as_is_sent(servers: list[Recorder], tmp_path: Path) -> None:
    """A user who is to act as another user does so, with groups, uid and extra fields; alone these are refused. A
    persona whom this user impersonates has none of them."""
    acting = {
        "as-uid": "7",
        "as-groups": ["dev", "ops"],
        "as-user-extra": {"example.com/team": ["a", "b"]},
    }
    asking = client(servers[0], tmp_path, {"token": "T", "as": "jane", **acting})
    assert asking.impersonates
    asking.get("/version")
    asking.impersonate("joe", ("qa",)).get("/version")
    with pytest.raises(
        EnvironmentFailure, match="as-uid and as-groups and as-user-extra cannot be used without"
    ):
        client(servers[0], tmp_path, {"token": "T", **acting}).get("/version")
    assert servers[0].headers("Impersonate")[0] == [
        ("Impersonate-User", "jane"),
        ("Impersonate-Uid", "7"),
        ("Impersonate-Group", "dev"),
        ("Impersonate-Group", "ops"),
        ("Impersonate-Extra-example.com%2Fteam", "a"),
        ("Impersonate-Extra-example.com%2Fteam", "b"),
    ]
    assert servers[0].headers("Impersonate")[1:] == [
        [("Impersonate-User", "joe"), ("Impersonate-Group", "qa")]
    ]


def test_the_plugin_receives_the_cluster_where_it_asks(
    servers: list[Recorder], tmp_path: Path
) -> None:
    """``provideClusterInfo``: server, certificate authority and the plugin's own extension."""
    extension = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "shop"}}
    tell = f'printf %s "$KUBERNETES_EXEC_INFO" > {tmp_path}/info'
    user = plugin(
        tmp_path,
        tell,
        prints(token="T"),
        provideClusterInfo=True,
        env=[{"name": "A", "value": "b"}],
    )
    client(servers[0], tmp_path, user, {"extensions": [extension]}).get("/version")
    info = json.loads((tmp_path / "info").read_text())
    assert info["spec"] == {
        "interactive": False,
        "cluster": {**cluster_entry(servers[0].url), "config": {"audience": "shop"}},
    }

"""Notifications reach real HTTP and SMTP servers on the loopback interface, and a failure is only reported."""

from __future__ import annotations

import base64
import email
import email.policy
import hashlib
import hmac
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.local.certs import Authority
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.notifications.delivery import Delivery, Notification, send
from pytest_k8sha.core.notifications.receivers import resolve
from pytest_k8sha.core.safety.redact import Redactor
from tests.webhook import webhook

TOKEN = "T0ken4711abc"
VERDICT = Notification(
    "verdict", "演练 failed", "pod <!channel> & more", "https://ci.example/7", {"rto": 4.5}
)
PLAIN = "演练 failed\npod <!channel> & more\nhttps://ci.example/7"
MAILBOXES = "?from=k8sha@example.com&to=ops+drills@example.com"


@pytest.fixture(autouse=True)
def _without_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("no_proxy", "*")


def deliver(url: str, notification: Notification = VERDICT) -> Delivery:
    (delivery,) = send(resolve([url]), notification, timeout=60)
    return delivery


def test_each_service_gets_its_own_format() -> None:
    """Slack's markup is escaped, DingTalk's request is signed, and a webhook gets the data and the login."""
    with webhook() as hook:
        login = hook.url.replace("//", "//bot:p%40ss@")
        for url in (
            f"slack+{hook.url}",
            f"dingtalk+{hook.url}/?access_token=1#SEC123",
            f"wecom+{hook.url}",
            login,
        ):
            assert deliver(url).error == ""
    slack, dingtalk, wecom, generic = hook.bodies
    assert "pod &lt;!channel&gt; &amp; more" in slack["text"]
    assert dingtalk == wecom == {"msgtype": "text", "text": {"content": PLAIN}}
    query = dict(parse_qsl(urlsplit(hook.paths[1]).query))
    signature = hmac.new(
        b"SEC123", f"{query['timestamp']}\nSEC123".encode(), hashlib.sha256
    ).digest()
    assert (query["access_token"], base64.b64decode(query["sign"])) == ("1", signature)
    assert (generic["event"], generic["data"]) == ("verdict", {"rto": 4.5})
    assert hook.headers[3]["Authorization"] == "Basic Ym90OnBAc3M="


def test_a_long_message_keeps_its_title_and_link() -> None:
    """WeCom's limit counts bytes."""
    with webhook() as hook:
        deliver(
            f"wecom+{hook.url}",
            Notification("verdict", "title", "演" * 2000, "https://ci.example/7"),
        )
    content = hook.bodies[0]["text"]["content"]
    assert 2040 < len(content.encode()) <= 2048
    assert content.startswith("title\n演")
    assert content.endswith("演… (cut)\nhttps://ci.example/7")


@pytest.mark.parametrize(
    ("prefix", "status", "answer"),
    [
        ("", 404, f"no hook {TOKEN}"),
        ("", 302, ""),
        ("wecom+", 200, '{"errcode": 93000}'),
        ("dingtalk+", 200, "<html>"),
    ],
)
def test_a_refusal_is_reported_without_the_token(prefix: str, status: int, answer: str) -> None:
    """A redirect and an ``errcode`` are refusals too."""
    with webhook(status, answer) as hook:
        delivery = deliver(f"{prefix}{hook.url}/hooks/{TOKEN}")
    assert f"was not notified: the response was {status}" in str(delivery)
    assert TOKEN not in repr(delivery)


def test_secrets_of_the_run_are_not_sent() -> None:
    """Neither in the text nor in the data."""
    with webhook() as hook:
        send(
            resolve([hook.url]),
            Notification("abort", TOKEN, TOKEN, data={"log": [TOKEN]}),
            redactor=Redactor([TOKEN]),
        )
    assert TOKEN not in str(hook.bodies[0])


def test_silent_servers_end_at_the_time_limit() -> None:
    """The server accepts connections and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        deliveries = send(
            resolve([f"http://{address}", f"smtp://{address}{MAILBOXES}"]), VERDICT, timeout=0.2
        )
    assert ["timed out" in delivery.error for delivery in deliveries] == [True, True]


def test_the_proxy_of_the_environment_is_used(monkeypatch: pytest.MonkeyPatch) -> None:
    """Many clusters reach a chat through a proxy only."""
    with webhook() as proxy, webhook() as hook:
        monkeypatch.setattr("pytest_k8sha.core.network.proxies._is_excepted", lambda *_: False)
        monkeypatch.setenv("HTTP_PROXY", proxy.url)
        deliver(f"{hook.url}/hook")
    assert (proxy.paths, hook.paths) == ([f"{hook.url}/hook"], [])


def test_receivers_come_from_variables_and_files(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """Each once, and without its token in ``repr``."""
    (tmp_path / "urls").write_text(
        f"# chat\nslack+https://chat.example/{TOKEN}\nhttps://pager.example\n"
    )
    monkeypatch.setenv("PAGER_URL", "https://pager.example")
    monkeypatch.setenv("K8SHA_NOTIFY", f"file:{tmp_path}/urls env:PAGER_URL")
    assert list(map(str, resolve())) == ["slack at chat.example", "webhook at pager.example"]
    assert TOKEN not in repr(resolve())


@pytest.mark.parametrize(
    "reference",
    [
        TOKEN,
        f"slack://{TOKEN}",
        f"https://a:{TOKEN}/",
        f"smtp://a:{TOKEN}@b",
        "env:K8SHA_UNSET",
        "file:missing",
    ],
)
def test_a_bad_receiver_is_refused_and_not_shown(reference: str) -> None:
    """Before anything is sent."""
    with pytest.raises(UsageError) as error:
        resolve([reference])
    assert TOKEN not in str(error.value)


class Mailbox(Controller):
    """An SMTP server on a port of the kernel's choice."""

    def __init__(self, **options: Any) -> None:
        self.envelopes: list[Any] = []
        self.logins: list[bytes] = []
        super().__init__(
            self,
            "127.0.0.1",
            0,
            server_hostname="mx",
            ready_timeout=60,
            authenticator=self._login,
            **options,
        )

    def _trigger_server(self) -> None:
        self.port = self.server.sockets[0].getsockname()[1]
        super()._trigger_server()

    def _login(self, *arguments: Any) -> AuthResult:
        self.logins.append(arguments[-1].password)
        return AuthResult(success=True)

    async def handle_DATA(self, *arguments: Any) -> str:  # noqa: N802 - aiosmtpd's name
        self.envelopes.append(arguments[-1])
        return "250 OK"


@contextmanager
def mailbox(**options: Any) -> Iterator[Mailbox]:
    server = Mailbox(**options)
    server.start()
    try:
        yield server
    finally:
        server.stop()


def test_mail_arrives_and_no_password_travels_in_plain_text() -> None:
    """A line break in the title adds no header."""
    with mailbox(auth_require_tls=False) as server:
        address = f"127.0.0.1:{server.port}{MAILBOXES}"
        assert (
            deliver(
                f"smtp://{address}", Notification("start", "演练\nBcc: x@example.com", "正文")
            ).error
            == ""
        )
        assert "offers no STARTTLS" in deliver(f"smtp://bot:{TOKEN}@{address}").error
    (envelope,) = server.envelopes
    message = email.message_from_bytes(envelope.content, policy=email.policy.default)
    assert (envelope.rcpt_tos, server.logins) == (["ops+drills@example.com"], [])
    assert message["Subject"] == "演练 Bcc: x@example.com"
    assert "正文" in message.get_content()


@pytest.mark.parametrize(("scheme", "option"), [("smtp", "tls_context"), ("smtps", "ssl_context")])
def test_a_login_needs_a_trusted_certificate(
    scheme: str, option: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By STARTTLS and by implicit TLS."""
    authority = Authority.create("mail")
    pair = authority.issue("mx", hosts=("127.0.0.1",))
    (tmp_path / "server.pem").write_text(pair.cert + pair.key)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    with mailbox(auth_require_tls=False, **{option: context}) as server:
        url = f"{scheme}://bot:{TOKEN}@127.0.0.1:{server.port}{MAILBOXES}"
        assert "CERTIFICATE_VERIFY_FAILED" in deliver(url).error
        (tmp_path / "ca.pem").write_text(authority.pair.cert)
        assert deliver(url).error == ""
    assert (server.logins, len(server.envelopes)) == ([TOKEN.encode()], 1)


def test_the_test_message_fails_with_any_receiver() -> None:
    """One refusal does not keep the message from the other receiver."""
    with webhook(500) as broken, webhook() as hook:
        assert CliRunner().invoke(app, ["notify", hook.url]).exit_code == 0
        assert CliRunner().invoke(app, ["notify", broken.url, hook.url]).exit_code == 3
    assert [body["event"] for body in hook.bodies] == ["test", "test"]


SIGN_IN = "<!DOCTYPE html><title>Log in</title>"


@pytest.mark.parametrize(
    ("prefix", "status", "answer", "exit_code"),
    [
        ("slack+", 200, "ok", 0),
        ("slack+", 200, '{"ok": true}', 0),
        ("slack+", 200, '{"success": true}', 0),
        ("slack+", 200, '{"result": "success", "msg": ""}', 0),
        ("slack+", 200, '{"id": "1", "channel_id": "2"}', 0),
        ("slack+", 204, "", 0),
        ("slack+", 200, '{"ok": false, "error": "not_authed"}', 3),
        ("slack+", 200, '{"success": false}', 3),
        ("slack+", 200, SIGN_IN, 3),
        ("slack+", 200, "", 3),
        ("dingtalk+", 200, "ok", 3),
        ("", 202, "", 0),
        ("", 200, "queued", 0),
        ("", 200, '{"ok": false}', 3),
        ("", 200, SIGN_IN, 3),
    ],
)
def test_a_delivery_needs_the_confirmation_of_its_receiver(
    prefix: str, status: int, answer: str, exit_code: int
) -> None:
    """Services that only accept Slack's format confirm in their own ways."""
    with webhook(status, answer) as hook:
        result = CliRunner().invoke(app, ["notify", f"{prefix}{hook.url}"])
    assert result.exit_code == exit_code

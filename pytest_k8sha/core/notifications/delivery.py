"""Sends a notification to all receivers at once, within a time limit. A failure is returned, never raised."""

from __future__ import annotations

import base64
import hmac
import html
import json
import smtplib
from collections.abc import Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from email.message import EmailMessage
from email.utils import format_datetime, make_msgid
from functools import partial
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote, urlencode

from pytest_k8sha import __version__
from pytest_k8sha.core import clock, wait
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.network import http_request, trust_store
from pytest_k8sha.core.notifications.responses import is_accepted
from pytest_k8sha.core.safety.redact import Redactor

if TYPE_CHECKING:
    from pytest_k8sha.core.notifications.receivers import Receiver

TIMEOUT = 10.0
_MAX_RESPONSE = 2**16

MAX_BYTES = {"slack": 4000, "dingtalk": 4000, "wecom": 2048}
"""The maximum size of a chat message. WeCom enforces it; the others are truncated to stay one readable message."""


@dataclass(frozen=True)
class Notification:
    """A message to the receivers.

    ``event`` is start, abort, verdict, overdue or another word. ``text`` is plain, with the most
    important lines first. Only a webhook gets ``data``, which is JSON. Its ``index`` lists the
    ``head`` and ``length`` of stores' indexes, which the other receivers get as a line of text.
    """

    event: str
    title: str
    text: str = ""
    link: str = ""
    data: Mapping[str, Any] = field(default_factory=dict)

    def plain(self, max_bytes: int | None = None) -> str:
        """Title, text, heads of indexes and link. A text that is too long is cut, and the rest stays."""
        head = f"{self.title}\n{self.text}".strip()
        last_lines = [*map(index_line, self.data.get("index", ())), self.link]
        tail = "".join(f"\n{line}" for line in last_lines).rstrip()
        if max_bytes is None or len(f"{head}{tail}".encode()) <= max_bytes:
            return f"{head}{tail}"

        ending = f"… (cut){tail}".encode()[: max_bytes // 2]
        return (head.encode()[: max_bytes - len(ending)] + ending).decode(errors="ignore")


def index_line(head: Mapping[str, Any]) -> str:
    """Returns the line with the head of an index, which `k8sha verify --head` takes."""
    return f"index: {head['length']} entries, head {head['head']}"


def with_index(notification: Notification, *heads: Mapping[str, Any] | None) -> Notification:
    """Adds the heads of indexes to a notification, so that they are also kept outside their stores."""
    known = [head for head in heads if head]
    if not known:
        return notification
    return replace(notification, data={**notification.data, "index": known})


@dataclass(frozen=True)
class Delivery:
    """The outcome for one receiver, without secrets. ``error`` is empty when the receiver accepted the message."""

    receiver: str
    error: str = ""

    def __str__(self) -> str:
        if self.error:
            return f"{self.receiver} was not notified: {self.error}"
        return f"notified {self.receiver}"


def send(
    receivers: Sequence[Receiver],
    notification: Notification,
    *,
    timeout: float = TIMEOUT,
    redactor: Redactor | None = None,
) -> list[Delivery]:
    """Sends the redacted notification to each receiver once, within ``timeout`` seconds for all.

    ``redactor`` knows the secrets of the run, and learns those of the receivers.
    """
    redactor = redactor or Redactor()
    for receiver in receivers:
        for secret in receiver.secrets:
            redactor.add(secret)

    def deliver(receiver: Receiver) -> None:
        content = json.loads(json.dumps(vars(notification), default=str))
        transport = _mail if receiver.kind == "email" else _post
        transport(receiver, Notification(**redactor.redact(content)), timeout)

    outcomes = wait.at_once(
        {str(index): partial(deliver, entry) for index, entry in enumerate(receivers)}, timeout
    )
    deliveries = []
    for index, receiver in enumerate(receivers):
        error = outcomes.get(str(index), TimeoutError(f"timed out after {timeout:g} s"))
        reason = ""
        if error is not None:
            message = " ".join(redactor.text(str(error)).split())
            reason = message[:300] or type(error).__name__
        deliveries.append(Delivery(str(receiver), reason))
    return deliveries


def _payload(kind: str, notification: Notification) -> dict[str, Any]:
    if kind == "webhook":
        return {**vars(notification), "time": clock.wall().isoformat(timespec="seconds")}

    text = notification.plain(MAX_BYTES[kind])
    if kind == "slack":  # unescaped, <!channel> in the name of an object would wake the channel
        return {"text": html.escape(text, quote=False), "mrkdwn": False}

    return {"msgtype": "text", "text": {"content": text}}


def _post(receiver: Receiver, notification: Notification, timeout: float) -> None:
    """Posts through the environment's proxy. A redirect is a failure: following it would turn the POST into a GET."""
    url = receiver.url
    headers = {
        "Content-Type": "application/json; charset=utf-8",
        "User-Agent": f"k8sha/{__version__}",
    }
    if url.username:
        login = unquote(f"{url.username}:{url.password or ''}")
        headers["Authorization"] = f"Basic {base64.b64encode(login.encode()).decode()}"

    # The fragment holds the secret with which DingTalk wants each request signed.
    if receiver.kind == "dingtalk" and url.fragment:
        timestamp = round(clock.epoch() * 1000)
        digest = hmac.digest(
            url.fragment.encode(), f"{timestamp}\n{url.fragment}".encode(), "sha256"
        )
        url = url._replace(
            query=f"{url.query}&{urlencode({'timestamp': timestamp, 'sign': base64.b64encode(digest)})}"
        )

    address = url._replace(netloc=url.netloc.rpartition("@")[2], fragment="").geturl()
    body = json.dumps(_payload(receiver.kind, notification)).encode()
    reply = http_request.ask(
        "POST",
        address,
        body,
        timeout=timeout,
        headers=headers,
        use_proxy=True,
        max_bytes=_MAX_RESPONSE,
    )
    if not is_accepted(receiver.kind, reply.status, reply.text):
        raise EnvironmentFailure(
            f"the response was {reply.status}, and does not confirm the message: {reply.text}"
        )


def _mail(receiver: Receiver, notification: Notification, timeout: float) -> None:
    """Sends an e-mail, with STARTTLS if the server offers it. A password is sent only over TLS."""
    url = receiver.url
    (sender,) = receiver.mailboxes("from")
    message = EmailMessage()
    message["Subject"] = " ".join(notification.title.split())
    message["From"], message["To"] = sender, ", ".join(receiver.mailboxes("to"))
    message["Date"], message["Auto-Submitted"] = format_datetime(clock.wall()), "auto-generated"
    domain = sender.partition("@")[2]
    message["Message-ID"] = make_msgid(domain=domain)
    message.set_content(notification.plain(), cte="quoted-printable")
    context = trust_store.client_context()
    encrypted = url.scheme == "smtps"
    connect = partial(smtplib.SMTP_SSL, context=context) if encrypted else partial(smtplib.SMTP)
    with closing(
        connect(url.hostname or "", url.port or 0, local_hostname=domain, timeout=timeout)
    ) as smtp:
        smtp.ehlo()
        if not encrypted and smtp.has_extn("starttls"):
            smtp.starttls(context=context)
            encrypted = True

        if url.username:
            if not encrypted:
                raise EnvironmentFailure(
                    "the server offers no STARTTLS, so the login was not sent", remedy="smtps://"
                )
            smtp.login(unquote(url.username), unquote(url.password or ""))

        refused = smtp.send_message(message)
        with suppress(OSError):  # the server has the message
            smtp.quit()

    if refused:
        raise EnvironmentFailure(
            f"the server refused {', '.join(refused)}, and accepted the other recipients"
        )

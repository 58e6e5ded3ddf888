"""Where notifications go. The URL of a receiver is a credential: no message, error or ``repr`` shows it."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import SplitResult, parse_qs, unquote, urlsplit

from pytest_k8sha.core import limits, text_files
from pytest_k8sha.core.errors import UsageError

VARIABLE = "K8SHA_NOTIFY"

HOSTS = {
    "hooks.slack.com": "slack",
    "oapi.dingtalk.com": "dingtalk",
    "qyapi.weixin.qq.com": "wecom",
}
"""The URLs of these hosts need no prefix."""

FORMS = ("https://…", *(f"{kind}+https://…" for kind in HOSTS.values()), "smtp://…", "smtps://…")

_MAILBOX = re.compile(r"[^\s@<>,]+@[^\s@<>,]+")


@dataclass(frozen=True)
class Receiver:
    """A destination of notifications. ``kind`` is slack, dingtalk, wecom, webhook or email."""

    kind: str
    url: SplitResult = field(repr=False)

    def __str__(self) -> str:
        return f"{self.kind} at {self.url.hostname}"

    def mailboxes(self, header: str) -> list[str]:
        """The addresses of the parameter ``from`` or ``to``. A plus is part of an address."""
        values = parse_qs(self.url.query.replace("+", "%2B")).get(header, [])
        return [mailbox for value in values for mailbox in value.split(",")]

    @property
    def secrets(self) -> list[str]:
        """The parts of the URL that a `Redactor` must mask. A word such as ``alerts`` is not a token."""
        url = self.url
        parts = [url.geturl(), url.password or "", url.fragment]
        if self.kind != "email":
            for segment in re.split(r"[/&=]", f"{url.path}/{url.query}"):
                if not re.fullmatch(r"[a-z_-]{0,15}", segment):
                    parts.append(segment)

        secrets: list[str] = []
        for part in parts:
            if part:
                secrets += {part, unquote(part)}
        return secrets


def resolve(references: Iterable[str] = ()) -> list[Receiver]:
    """Returns the receivers of URLs, ``env:NAME`` and ``file:PATH``; without any, those of ``K8SHA_NOTIFY``.

    Sends nothing. Raises `UsageError`.
    """
    receivers = []
    for number, source in enumerate(_with_defaults(references), 1):
        for url in _urls(source):
            # A URL is a credential, so an error names it by its position.
            label = f"receiver {number}" if url == source else source
            receivers.append(_parse(url, label))

    return list(dict.fromkeys(receivers))


def _with_defaults(references: Iterable[str]) -> list[str]:
    """Returns the references, with the entries of ``K8SHA_NOTIFY`` if there are none or if one names that variable."""
    defaults = os.environ.get(VARIABLE, "").split()

    sources = []
    for reference in references:
        # Unlike other variables, this one may itself hold `env:NAME` and `file:PATH`.
        if defaults and reference == f"env:{VARIABLE}":
            sources += defaults
        else:
            sources.append(reference)
    return sources or defaults


def _urls(reference: str) -> list[str]:
    """Returns the URLs in the variable or file that a reference names, or else the reference itself."""
    prefix, _, name = reference.partition(":")
    if prefix not in {"env", "file"} or "://" in name:
        return [reference]

    try:
        text = os.environ.get(name, "") if prefix == "env" else _read(Path(name))
    except OSError as error:
        raise UsageError(f"the receivers in {name} cannot be read ({error.strerror})") from error

    urls = []
    for line in text.splitlines():
        if not line.lstrip().startswith("#"):
            urls += line.split()

    if not urls:
        raise UsageError(
            f"{reference} is empty or not set",
            remedy="put the URL of a notification receiver there",
        )
    return urls


def _read(path: Path) -> str:
    return text_files.searchable(limits.read_bytes(path))


def _parse(text: str, source: str) -> Receiver:
    """Parses the URL of a receiver. Errors name it as ``source``, and never show it."""
    invalid = UsageError(
        f"{source} is not a valid notification URL (it is not shown, since it may hold a token)",
        allowed=[*FORMS, "env:NAME", "file:PATH"],
        remedy="percent-encode special characters of a password",
    )
    try:
        url = urlsplit(text.strip())
        if not url.hostname or url.port == 0 or not re.fullmatch(r"[!-~]+", text.strip()):
            raise invalid
    except ValueError:
        raise invalid from None

    if url.scheme in {"smtp", "smtps"}:
        receiver = Receiver("email", url)
        senders = receiver.mailboxes("from")
        recipients = receiver.mailboxes("to")
        if (
            len(senders) != 1
            or not recipients
            or not all(map(_MAILBOX.fullmatch, senders + recipients))
        ):
            raise UsageError(
                f"{source} needs the e-mail addresses of one sender and at least one recipient",
                remedy="end the URL with ?from=k8sha@example.com&to=ops@example.com",
            )
        return receiver

    kind, _, scheme = url.scheme.rpartition("+")
    if scheme not in {"http", "https"} or kind not in {"", *HOSTS.values()}:
        raise invalid

    return Receiver(kind or HOSTS.get(url.hostname, "webhook"), url._replace(scheme=scheme))

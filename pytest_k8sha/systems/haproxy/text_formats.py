"""The rules of ``k8sha lint`` for haproxy.cfg. Those for health checks and timeouts apply to the Kubernetes API."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Rule, TextFormat, formats_in, lint_rule
from pytest_k8sha.rules.lint.network_rules import PASSWORD, SYNTAX
from pytest_k8sha.systems.haproxy import config

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.rules.lint.engine.finding import Severity
    from pytest_k8sha.rules.lint.text_files import TextFile
    from pytest_k8sha.systems.haproxy.config import Line, Section

BACKENDS = Rule(
    "LNT-058",
    "warning",
    "A load balancer that cannot tell healthy servers from failed ones",
    "A share of all requests fails for as long as one server is down.",
    "list every server, and check /readyz",
    not_broken=("no-health-check",),
)

API_PORT = ":6443"
COMMON_PASSWORDS = frozenset(
    {"password", "admin", "haproxy", "changeme", "secret", "123456", "admin123", "pass"}
)
CHECK_TYPES = ("httpchk", "tcp-check", "ssl-hello-chk", "external-check")
CLIENT_PING = 30.0
"""Seconds after which client-go sends a ping on an idle connection."""
LONG_IDLE = 300.0
LISTED_BACKENDS = 20
_TLS_OPTIONS = frozenset({"ssl", "check-ssl", "port"})
"""A health check with one of these uses TLS, or a port that may not need it."""
_LOCAL_ADDRESSES = ("127.", "localhost", "/", "unix@", "::1", "[::1]")
_HEALTH_CHECK = (
    "first make sure that /readyz returns 200 without credentials, which k3s and RKE2 refuse by default; then "
    "make `option httpchk GET /readyz` the only check, and give each server `check check-ssl verify none`"
)


_FORMAT = TextFormat(
    program="HAProxy",
    names=re.compile(r"haproxy[\w.-]*\.cfg"),
    content=re.compile(r"(?m)^(?:frontend|listen) [A-Za-z][\w.-]*:?[ \t\r]*$"),
    section=re.compile(rf"(?m)^[ \t]*(?:{'|'.join(sorted(config.SECTIONS))}):?(?![^\s#])"),
)


@lint_rule(SYNTAX, BACKENDS, PASSWORD, files=_FORMAT)
def _mistakes(files: Sequence[TextFile]) -> Iterator[Finding]:
    parsed = {file: config.parse(file.text) for file in files}
    all_backends = {
        s.name for sections in parsed.values() for s in sections if s.kind in {"backend", "listen"}
    }
    for file, sections in parsed.items():
        # A file without these sections is a fragment, whose defaults and backends may be in another file.
        is_complete = any(section.kind in {"global", "defaults"} for section in sections)
        backends = {s.name: s for s in sections if s.kind in {"backend", "listen"}}
        yield from _syntax(file, sections)
        yield from _statistics(file, sections)
        if not is_complete:
            continue

        frontends: dict[str, list[Section]] = {}
        for section in sections:
            yield from _references(file, section, backends, all_backends)
            line = section.last("default_backend")
            if line:
                frontends.setdefault(line.argument(1), []).append(section)

        for name, backend in backends.items():
            if any(server.argument(2).endswith(API_PORT) for server in backend.declared("server")):
                yield from _api_health(file, backend)
                yield from _api_timeouts(file, backend, frontends.get(name, []))


def _syntax(file: TextFile, sections: Sequence[Section]) -> Iterator[Finding]:
    if sections[1:]:
        for line in sections[0].lines[:1]:
            message = "HAProxy does not start, because this line is before the first section"
            yield SYNTAX.failed(
                "outside-section", file.at_line(line.number), message, "move it into a section"
            )

    has_conditions = ".if" in file.text
    for section in sections[1:]:
        if section.header.argument(0).endswith(":"):
            message = f"HAProxy does not start: `{section.kind}:` is YAML, and not the keyword of a section"
            remedy = "remove the colon from each section header, and keep the configuration in its own file"
            yield SYNTAX.failed("yaml-syntax", file.at_line(section.header.number), message, remedy)

        names = set()
        if section.kind != "peers" and not has_conditions:
            for server in section.declared("server"):
                name = server.argument(1)
                if name in names and "id" not in server.arguments:
                    message = (
                        f"HAProxy does not start, because {section} has two servers called {name}"
                    )
                    yield SYNTAX.failed(
                        "duplicate-server",
                        file.at_line(server.number),
                        message,
                        "rename one of them",
                    )
                names.add(name)

    if sections[1:] and not file.text.endswith("\n"):
        message = "HAProxy 2.3 and later do not start, because the last line has no line break"
        remedy = "end the file with a line break; in YAML, write | instead of |-"
        yield SYNTAX.failed(
            "no-final-line-break", file.at_line(file.text.count("\n")), message, remedy
        )


def _references(
    file: TextFile, section: Section, backends: dict[str, Section], all_backends: set[str]
) -> Iterator[Finding]:
    if section.kind in {"frontend", "listen"}:
        for line in section.lines:
            name = line.argument(1)
            mistake = partial(SYNTAX.failed, at=file.at_line(line.number))
            if line.argument(0) not in {"default_backend", "use_backend"} or re.search(
                r"[%$\"']", name
            ):
                continue

            if name not in all_backends:
                has_colon = f"{name}:" in backends
                reason = (
                    f"the colon is part of the name `{name}:`"
                    if has_colon
                    else "there is no such backend"
                )
                listed = ", ".join(islice(backends, LISTED_BACKENDS)) + (
                    ", …" if len(backends) > LISTED_BACKENDS else ""
                )
                message = f"{section} uses the backend {name}, but {reason}; HAProxy does not start"
                remedy = (
                    "remove the colon"
                    if has_colon
                    else f"define it, or use one of: {listed or 'none'}"
                )
                yield mistake("unknown-backend", message=message, remedy=remedy)
            elif name in backends and (section.mode, backends[name].mode) == ("http", "tcp"):
                message = f"HAProxy does not start, because {section} has mode http, and its backend {name} mode tcp"
                yield mistake("mode-mismatch", message=message, remedy="give both the same mode")


def _api_health(file: TextFile, backend: Section) -> Iterator[Finding]:
    """Checks that a backend of API servers notices a failed one, and can reach the others."""
    at = file.at_line(backend.header.number)
    servers = backend.declared("server")
    checked = []
    unchecked = []
    for server in servers:
        if backend.has_option(server, "check"):
            checked.append(server)
        elif not backend.has_option(server, "track"):
            unchecked.append(server.argument(1))

    # The last of these options replaces the others.
    uses_http = backend.setting(_check_type, _check_type) == "httpchk"
    checks_reply = uses_http or backend.last("tcp-check", "send") or backend.last("external-check")
    if len(servers) == 1 and not backend.last("server-template"):
        message = f"{backend} has only one API server"
        yield BACKENDS.failed("one-server", at, message, "list every API server")
    elif unchecked:
        message = f"{backend} does not check {', '.join(unchecked)}, and keeps sending connections to a dead API server"
        yield BACKENDS.failed("no-health-check", at, message, _HEALTH_CHECK, "error")
    elif checked and not checks_reply:
        message = f"{backend} checks only the port, which stays open while an API server starts, stops or has lost etcd"
        yield BACKENDS.failed("port-check-only", at, message, _HEALTH_CHECK)

    without_tls = not all(_is_checked_with_tls(backend, server) for server in checked)
    if uses_http and without_tls and not backend.setting(_connects_with_tls, _connects_with_tls):
        message = f"{backend} sends its HTTP health check without TLS, so it marks healthy API servers as down"
        remedy = "add `check-ssl verify none` to each server"
        yield BACKENDS.failed("plaintext-health-check", at, message, remedy, "error")

    if backend.mode == "http" and not all(backend.has_option(server, "ssl") for server in servers):
        message = (
            f"{backend} has mode http, and sends plaintext to API servers, which accept only TLS"
        )
        remedy = "use mode tcp in the backend and its frontend, which also passes client certificates through"
        yield BACKENDS.failed("http-mode", at, message, remedy, "error")


def _is_checked_with_tls(backend: Section, server: Line) -> bool:
    return any(backend.has_option(server, option) for option in _TLS_OPTIONS)


def _check_type(line: Line) -> str | None:
    if line.argument(0) == "option" and line.argument(1) in CHECK_TYPES:
        return line.argument(1)
    return None


def _connects_with_tls(line: Line) -> bool | None:
    return (
        line.arguments[:2] == ("http-check", "connect")
        and not _TLS_OPTIONS.isdisjoint(line.arguments)
    ) or None


def _api_timeouts(
    file: TextFile, backend: Section, frontends: Sequence[Section]
) -> Iterator[Finding]:
    frontends = [*frontends, backend] if backend.kind == "listen" else frontends
    lines = [
        backend.last("timeout", "server"),
        *(frontend.last("timeout", "client") for frontend in frontends),
    ]
    timeouts = [
        (value, line.number)
        for line in lines
        if line and (value := config.seconds(line.argument(2)))
    ]
    if timeouts and min(timeouts)[0] < LONG_IDLE and not backend.last("timeout", "tunnel"):
        value, number = min(timeouts)
        clients = "all clients" if value <= CLIENT_PING else "clients that send no pings"
        message = f"{backend} closes a connection after {value:g} s without data, which ends idle watches of {clients}"
        severity: Severity = "warning" if value <= CLIENT_PING else "note"
        remedy = "add `timeout tunnel 1h` to the backend"
        yield BACKENDS.failed("short-idle-timeout", file.at_line(number), message, remedy, severity)


def _statistics(file: TextFile, sections: Sequence[Section]) -> Iterator[Finding]:
    """Reports a password of a ``defaults`` section once, for the first proxy that exposes it."""
    visited = set[int]()
    for section in sections:
        if all(line.argument(1).startswith(_LOCAL_ADDRESSES) for line in section.declared("bind")):
            continue

        source: Section | None = section
        while source and id(source) not in visited:
            visited.add(id(source))
            for line in source.declared("stats", "auth"):
                user, _, password = line.argument(2).partition(":")
                if "$" not in password and password.lower() in {*COMMON_PASSWORDS, user.lower()}:
                    message = f"the statistics page of {section} is open to the network with a commonly used password"
                    remedy = "use a random password, and bind the page to a management address"
                    yield PASSWORD.failed(
                        "common-password", file.at_line(line.number), message, remedy
                    )
            source = source.defaults


TEXT_FORMATS = formats_in(__name__)
FORMAT: TextFormat = TEXT_FORMATS[0]

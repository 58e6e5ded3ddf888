"""The rules of ``k8sha lint`` for haproxy.cfg.

They find three kinds of mistake:

- A file with which HAProxy does not start (`SYNTAX`).
- A statistics page on the network with a common password (`PASSWORD`).
- Health checks and timeouts that do not suit the Kubernetes API (`BACKENDS`). These apply only to
  a backend that has a server on port 6443.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Rule, TextFormat, formats_in, lint_rule
from pytest_k8sha.lint.for_systems.network_rules import PASSWORD, SYNTAX
from pytest_k8sha.systems.haproxy import config

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.lint.engine.finding import Severity
    from pytest_k8sha.lint.for_systems.text_files import TextFile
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
"""An idle timeout of at least this many seconds is not reported."""
LISTED_BACKENDS = 20
"""The most backends that a remedy names."""
_COMPUTED_NAME = re.compile(r"[%$\"']")
"""Finds a backend name that is not literal, such as ``%[req.hdr(host)]`` or ``"${BACKEND}"``."""
_TLS_OPTIONS = frozenset({"ssl", "check-ssl", "port"})
"""A health check with one of these uses TLS, or a port that may not need it."""
_LOCAL_ADDRESSES = ("127.", "localhost", "/", "unix@", "::1", "[::1]")
_HEALTH_CHECK_REMEDY = (
    "first make sure that /readyz returns 200 without credentials, which k3s and RKE2 refuse by default; then "
    "make `option httpchk GET /readyz` the only check, and give each server `check check-ssl verify none`"
)


_FORMAT = TextFormat(
    program="HAProxy",
    names=re.compile(r"haproxy[\w.-]*\.cfg"),
    # A line such as "frontend kubernetes".
    content=re.compile(r"(?m)^(?:frontend|listen) [A-Za-z][\w.-]*:?[ \t\r]*$"),
    # The keyword of a section at the start of a line, such as "defaults" or "backend:".
    section=re.compile(rf"(?m)^[ \t]*(?:{'|'.join(sorted(config.SECTIONS))}):?(?![^\s#])"),
)


@lint_rule(SYNTAX, BACKENDS, PASSWORD, files=_FORMAT)
def _mistakes(files: Sequence[TextFile]) -> Iterator[Finding]:
    """Checks all files together, because one file may use a backend that another defines."""
    parsed = {file: config.parse(file.text) for file in files}
    all_backends: set[str] = set()
    for sections in parsed.values():
        all_backends.update(_backends_by_name(sections))
    for file, sections in parsed.items():
        # A file without these sections is a fragment, whose defaults and backends may be in another file.
        is_complete = any(section.kind in {"global", "defaults"} for section in sections)
        backends = _backends_by_name(sections)
        yield from _syntax_mistakes(file, sections)
        yield from _weak_statistics_passwords(file, sections)
        if not is_complete:
            continue

        frontends: dict[str, list[Section]] = {}  # by the name of their default backend
        for section in sections:
            yield from _backend_reference_mistakes(file, section, backends, all_backends)
            line = section.last("default_backend")
            if line:
                frontends.setdefault(line.argument(1), []).append(section)

        for name, backend in backends.items():
            if any(server.argument(2).endswith(API_PORT) for server in backend.declared("server")):
                yield from _api_health_mistakes(file, backend)
                yield from _api_timeout_mistakes(file, backend, frontends.get(name, []))


def _backends_by_name(sections: Sequence[Section]) -> dict[str, Section]:
    """Returns the backends of a file. A ``listen`` section is both a frontend and a backend."""
    return {section.name: section for section in sections if section.kind in {"backend", "listen"}}


def _syntax_mistakes(file: TextFile, parsed: Sequence[Section]) -> Iterator[Finding]:
    """Finds the mistakes in the form of a file with which HAProxy does not start."""
    preamble, *sections = parsed
    if not sections:
        return

    if preamble.lines:
        at = file.at_line(preamble.lines[0].number)
        message = "HAProxy does not start, because this line is before the first section"
        yield SYNTAX.failed("outside-section", at, message, "move it into a section")

    # The branches of an .if may each define a server of the same name.
    has_conditions = ".if" in file.text
    for section in sections:
        if section.header.argument(0).endswith(":"):
            message = f"HAProxy does not start: `{section.kind}:` is YAML, and not the keyword of a section"
            remedy = "remove the colon from each section header, and keep the configuration in its own file"
            yield SYNTAX.failed("yaml-syntax", file.at_line(section.header.number), message, remedy)

        if section.kind != "peers" and not has_conditions:
            yield from _duplicate_servers(file, section)

    if not file.text.endswith("\n"):
        message = "HAProxy 2.3 and later do not start, because the last line has no line break"
        remedy = "end the file with a line break; in YAML, write | instead of |-"
        yield SYNTAX.failed(
            "no-final-line-break", file.at_line(file.text.count("\n")), message, remedy
        )


def _duplicate_servers(file: TextFile, section: Section) -> Iterator[Finding]:
    """Finds the servers that repeat the name of an earlier one, and have no ``id`` of their own."""
    names = set()
    for server in section.declared("server"):
        name = server.argument(1)
        if name in names and "id" not in server.arguments:
            at = file.at_line(server.number)
            message = f"HAProxy does not start, because {section} has two servers called {name}"
            yield SYNTAX.failed("duplicate-server", at, message, "rename one of them")
        names.add(name)


def _backend_reference_mistakes(
    file: TextFile, section: Section, backends: dict[str, Section], all_backends: set[str]
) -> Iterator[Finding]:
    """Checks that the backends that a frontend uses exist, and have a mode that it can use.

    ``backends`` are those of this file, and ``all_backends`` the names in all files.
    """
    if section.kind not in {"frontend", "listen"}:
        return

    for line in section.lines:
        name = line.argument(1)
        uses_backend = line.argument(0) in {"default_backend", "use_backend"}
        if not uses_backend or _COMPUTED_NAME.search(name):
            continue

        at = file.at_line(line.number)
        if name not in all_backends:
            reason, remedy = _explain_unknown_backend(name, backends)
            message = f"{section} uses the backend {name}, but {reason}; HAProxy does not start"
            yield SYNTAX.failed("unknown-backend", at, message, remedy)
        elif name in backends and section.mode == "http" and backends[name].mode == "tcp":
            message = f"HAProxy does not start, because {section} has mode http, and its backend {name} mode tcp"
            yield SYNTAX.failed("mode-mismatch", at, message, "give both the same mode")


def _explain_unknown_backend(name: str, backends: dict[str, Section]) -> tuple[str, str]:
    """Returns why no backend has this name, and the remedy."""
    if f"{name}:" in backends:  # the header is written as in YAML: "backend api:"
        return f"the colon is part of the name `{name}:`", "remove the colon"

    listed = ", ".join(islice(backends, LISTED_BACKENDS))
    if len(backends) > LISTED_BACKENDS:
        listed += ", …"
    return "there is no such backend", f"define it, or use one of: {listed or 'none'}"


def _api_health_mistakes(file: TextFile, backend: Section) -> Iterator[Finding]:
    """Checks that a backend of API servers notices a failed one, and can reach the others."""
    at = file.at_line(backend.header.number)
    servers = backend.declared("server")
    checked = []
    unchecked = []
    for server in servers:
        if backend.has_option(server, "check"):
            checked.append(server)
        # With `track`, a server takes its state from the health check of another one.
        elif not backend.has_option(server, "track"):
            unchecked.append(server.argument(1))

    # Of several check types, the last one applies.
    uses_http = backend.setting(key=_check_type, read=_check_type) == "httpchk"
    checks_reply = uses_http or backend.last("tcp-check", "send") or backend.last("external-check")
    if len(servers) == 1 and not backend.last("server-template"):
        message = f"{backend} has only one API server"
        yield BACKENDS.failed("one-server", at, message, "list every API server")
    elif unchecked:
        message = f"{backend} does not check {', '.join(unchecked)}, and keeps sending connections to a dead API server"
        yield BACKENDS.failed("no-health-check", at, message, _HEALTH_CHECK_REMEDY, "error")
    elif checked and not checks_reply:
        message = f"{backend} checks only the port, which stays open while an API server starts, stops or has lost etcd"
        yield BACKENDS.failed("port-check-only", at, message, _HEALTH_CHECK_REMEDY)

    without_tls = not all(_is_checked_with_tls(backend, server) for server in checked)
    has_tls_connect = backend.setting(key=_connects_with_tls, read=_connects_with_tls)
    if uses_http and without_tls and not has_tls_connect:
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
    """Returns the type of health check that a line such as ``option httpchk`` selects, or None."""
    if line.argument(0) == "option" and line.argument(1) in CHECK_TYPES:
        return line.argument(1)
    return None


def _connects_with_tls(line: Line) -> bool | None:
    """Returns True for a line such as ``http-check connect ssl``.

    For any other line it returns None, so that `Section.setting` goes on to the earlier lines.
    """
    is_connect = line.arguments[:2] == ("http-check", "connect")
    if is_connect and not _TLS_OPTIONS.isdisjoint(line.arguments):
        return True
    return None


def _api_timeout_mistakes(
    file: TextFile, backend: Section, frontends: Sequence[Section]
) -> Iterator[Finding]:
    """Finds an idle timeout that ends the watches of API clients, and reports the shortest one."""
    if backend.kind == "listen":  # it is its own frontend
        frontends = [*frontends, backend]

    lines = [backend.last("timeout", "server")]
    lines += [frontend.last("timeout", "client") for frontend in frontends]
    timeouts = []
    for line in filter(None, lines):
        seconds = config.seconds(line.argument(2))
        if seconds:
            timeouts.append((seconds, line.number))

    # On an established connection, the tunnel timeout replaces those of the client and the server.
    if not timeouts or backend.last("timeout", "tunnel"):
        return

    shortest, number = min(timeouts)
    if shortest >= LONG_IDLE:
        return

    clients = "all clients" if shortest <= CLIENT_PING else "clients that send no pings"
    severity: Severity = "warning" if shortest <= CLIENT_PING else "note"
    message = f"{backend} closes a connection after {shortest:g} s without data, which ends idle watches of {clients}"
    remedy = "add `timeout tunnel 1h` to the backend"
    yield BACKENDS.failed("short-idle-timeout", file.at_line(number), message, remedy, severity)


def _weak_statistics_passwords(file: TextFile, sections: Sequence[Section]) -> Iterator[Finding]:
    """Finds a statistics page that is bound to a network address and has a common password.

    A password in a ``defaults`` section is reported once, for the first proxy that exposes it.
    """
    visited = set[int]()
    for section in sections:
        if all(line.argument(1).startswith(_LOCAL_ADDRESSES) for line in section.declared("bind")):
            continue

        source: Section | None = section
        while source and id(source) not in visited:
            visited.add(id(source))
            for line in source.declared("stats", "auth"):
                user, _, password = line.argument(2).partition(":")
                is_variable = "$" in password
                if not is_variable and password.lower() in {*COMMON_PASSWORDS, user.lower()}:
                    message = f"the statistics page of {section} is open to the network with a commonly used password"
                    remedy = "use a random password, and bind the page to a management address"
                    yield PASSWORD.failed(
                        "common-password", file.at_line(line.number), message, remedy
                    )
            source = source.defaults


TEXT_FORMATS = formats_in(__name__)
FORMAT: TextFormat = TEXT_FORMATS[0]

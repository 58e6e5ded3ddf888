"""Finds the addresses that a variable, a command line or a configuration file tells a program to call.

An address counts by its form or by the name of its key. A name inside the cluster is later confirmed by a Service, so
it needs less evidence than an outside host. Text that may be part of a credential never gives an outside host.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import takewhile
from typing import NamedTuple

from pytest_k8sha.core.safety.free_text import SENSITIVE

_WORD = re.compile(
    r"(?P<word>(?:[\w+.:-]{0,60}://(?:(?![,;][\w+.-]{1,30}://)[^\s\"'`<>|])*)|[^\s\"'`<>(){}\[\],;=|&]+)"
    r"(?P<assigns>[\"']?[ \t]*[=:>](?!=))?|(?P<end>[;|&])"
)
_COMMENT = re.compile(r"(?:^|\s)(?:#|//\s)|^\s*(?:;|//|--\s|!)")
_BLOCK_COMMENT = re.compile(r"<!--.*?(?:-->|\Z)|^[ \t]*/\*.*?(?:\*/|\Z)", re.DOTALL | re.MULTILINE)
_OPENING_KEY = re.compile(r"([\w.-]+)[\"']?\s*[:=]\s*[\[|>-]*$")
_NEXT_URL = re.compile(r"[\s,;\"'][\w+.-]{1,30}://")
_HOST_PORT = re.compile(
    r"(?:dns\w*\+)?(?:_[\w-]+\._tcp\.)?([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)\.?(?::(\d{1,5}))?"
)
_HOST_KEY = re.compile(
    r"(host|hostname|addr|address|\bserver|endpoint|url|\buri|\bupstream|\bseed|contact point|data source"
    r"|(proxy|grpc|cgi|wsgi) pass|^h)(e?s)?( list)?( ?\d+)?$"
)
"""A key whose value is a host even if it is a single word."""
_ADDRESS_KEY = re.compile(
    r"\b(dsn|broker|backend|target|node|peer|member|connect(ion( string)?)?|proxy|service|store|api|database|db)s?$"
)
"""A key whose value may also be the name of a product, as in ``CACHE_BACKEND=redis``."""
_NOT_CALLED = re.compile(
    r"\b(listen|bind|advertis|cors\b|allow|whitelist|trusted|public\b|no ?proxy|non proxy|ignore|exclude)"
    r"|\b(server name|v(irtual )?host|image|origin|header|description|summary|message|comment|audience|echo|printf"
    r"|(redirect|callback|root|site|external|runbook) ur[il]|return|rewrite)s?$"
)
"""A key for the program's own address, for what it accepts, or for what it only shows."""
_DOCUMENT = re.compile(
    r"licen[cs]e|schemas?\b(?!.?registry)|xmlns|\b(docs?|documentation|help|homepage|logo|icon|terms|privacy|wiki)\b"
    r"|\.(xsd|dtd)\b|\bw3\.org"
)
_NOT_NETWORK = re.compile(
    r"(file|unix|s3a?|gs|spiffe|docker|classpath|sqlite3?|vault|secret|fd|k8s|kubernetes)$"
)
_CLIENTS = re.compile(r"curl|wget|nc|ncat|nslookup|ping|telnet|grpcurl|wait-for(-it)?(\.sh)?")
_MAY_HAVE_ADDRESS = re.compile(
    rf"[.:][\w/]|host|addr|server|point|ur[il]|stream|seed|source|pass|-h|{_CLIENTS.pattern}"
)
_TOP_LEVEL = re.compile(
    r"\.(com|net|org|edu|gov|info|biz|cloud|dev|app|tech|aws|internal|global|local|lan|corp|example|test|\d+"
    r"|(?!py|sh|js|ts|md|db|rb|so|go|id)[a-z]{2})$"
)
"""Tells a host without a scheme from the name of a file or a class."""
_PORTS = {
    "http": 80,
    "ws": 80,
    "https": 443,
    "wss": 443,
    "postgres": 5432,
    "postgresql": 5432,
    "mysql": 3306,
}
_PORTS |= {
    "mariadb": 3306,
    "redis": 6379,
    "rediss": 6379,
    "amqp": 5672,
    "amqps": 5671,
    "mongodb": 27017,
    "nats": 4222,
}


class Address(NamedTuple):
    """``port`` is 0 if it is unknown."""

    host: str
    port: int
    is_certain: bool
    """Whether it is surely meant as a host. Otherwise it counts only with a port of the Service that it names."""
    may_be_outside: bool


def addresses(text: str, key: str = "") -> Iterator[Address]:
    """Yields the addresses in the value of ``key``, or in a file or script."""
    # names that nginx defines.
    upstreams = set(re.findall(r"^[ \t]*upstream\s+(\S+)\s*\{", text, re.MULTILINE))
    is_value = "\n" not in text.strip()
    key = _normalised(key)
    parent = ""
    depth = 0
    for line in () if _is_excluded(key) else _BLOCK_COMMENT.sub("", text).splitlines():
        content = _COMMENT.split(line, 1)[0].rstrip()
        if not content:
            continue

        indent = len(content) - len(content.lstrip(" \t-"))
        parent = parent if indent > depth else ""
        if not _is_excluded(parent):
            if _is_host_key(outer := key if is_value else parent) or _MAY_HAVE_ADDRESS.search(
                content.lower()
            ):
                in_line = _in_line(content, line, outer, is_value=is_value and bool(key))
                yield from (address for address in in_line if address.host not in upstreams)

            if content[-1] in ":=[|>-" and (opens := _OPENING_KEY.search(content[-200:])):
                parent = _normalised(opens[1])
                depth = indent


@lru_cache(maxsize=4096)
def _normalised(key: str) -> str:
    """``spring.dataSource_URL`` becomes ``spring data source url``."""
    return " ".join(
        re.findall(r"[a-z0-9]+", re.sub(r"(?<=[a-z])(?=[A-Z][a-zA-Z])", " ", key).lower())
    )


@lru_cache(maxsize=4096)
def is_secret(key: str) -> bool:
    """Whether a key names a credential. ``TOKEN_URL`` does not."""
    return bool(SENSITIVE.search(_normalised(key))) and not _is_host_key(_normalised(key))


@lru_cache(maxsize=4096)
def _is_host_key(key: str) -> bool:
    return bool(_HOST_KEY.search(key))


@lru_cache(maxsize=4096)
def _is_excluded(key: str) -> bool:
    return bool(_NOT_CALLED.search(key)) or is_secret(key)


def _in_line(content: str, line: str, key: str, *, is_value: bool) -> Iterator[Address]:
    """A key applies to the word after it, and to the rest of a list with commas."""
    command = ""
    is_first = not is_value
    has_secret = False
    value_end = 0
    is_whole = is_value and not re.search(r"[^,]\s", content.strip())
    has_at = "@" in line
    for match in _WORD.finditer(content):
        item = match["word"]
        if match["end"]:
            command = ""
            key = ""
            is_first = True
            value_end = 0
            continue
        if item == "-":  # of a list in YAML
            continue
        if value_end and "," not in content[value_end : match.start()] and not _is_excluded(key):
            key = ""

        is_url = "://" in item
        if not is_url and (match["assigns"] or item.endswith(":") or item.startswith("-")):
            is_prose = (
                value_end and not item.startswith("-") and _is_excluded(key) and not is_secret(key)
            )
            key = (
                key if is_prose and " " in content[value_end : match.start()] else _normalised(item)
            )
            value_end = 0
            has_secret |= is_secret(key)
        elif _CLIENTS.fullmatch(item.rpartition("/")[2]) and not (
            is_url or is_value or _is_excluded(key)
        ):
            command = item
            key = ""
        elif is_first and not key and item.replace("_", "").isalpha():  # a directive, or a program
            key = _normalised(item)
        else:
            value_end = match.end()
            if (command or "." in item or ":" in item or _is_host_key(key)) and not _is_excluded(
                key
            ):
                # What stands before an @ may be a user or a password.
                is_user = has_at and "@" in _NEXT_URL.split(line[value_end : value_end + 500], 1)[0]
                is_called = bool(command) and key not in {"u", "user", "o", "output"}
                is_safe = not (has_secret or is_user)
                yield from _in_item(
                    item, key, is_called=is_called, is_whole=is_whole, is_safe=is_safe
                )

            has_secret |= is_url and any(
                is_secret(part.rpartition("/")[2][-30:]) for part in item.split("=")[:-1]
            )
        is_first = False


def _in_item(
    item: str, key: str, *, is_called: bool, is_whole: bool, is_safe: bool
) -> Iterator[Address]:
    is_host_key = _is_host_key(key)
    is_address_key = is_host_key or bool(_ADDRESS_KEY.search(key))
    scheme, is_url, rest = (
        item.lower().partition("://") if "://" in item else ("", "", item.lower())
    )
    scheme = scheme.rpartition(":")[2]
    if _NOT_NETWORK.match(scheme):
        return

    user, at, rest = rest.removeprefix("/" if scheme == "dns" else "").rpartition("@")
    # The @ is in the path or the query, or the password has such a character.
    if re.search(r"[/?#;]", user):
        rest = f"{re.split(r'[/?#;]', user, maxsplit=1)[0].rpartition('@')[2]},{rest}"
        is_safe = False

    authority, *path = re.split(r"[/?#;\\)}]", rest.removeprefix("//" if at else ""), maxsplit=1)
    is_safe = is_safe and not _DOCUMENT.search(f"{key} {item.lower()}")
    # options may hold a password.
    for part in takewhile(lambda part: "=" not in part, authority.split(",")):
        match = _HOST_PORT.fullmatch(part)
        if not match or int(match[2] or 0) > 65535:
            continue

        host = match[1]
        port = int(match[2] or _PORTS.get(scheme, 0))
        if is_url:
            is_meant = is_address_key or is_called or is_whole or not scheme.startswith("http")
            yield Address(host, port, is_certain=True, may_be_outside=is_safe and is_meant)
        elif port or not (at or (path and not is_called and ".svc" not in host)):
            # else an e-mail address, or a path.
            is_certain = (
                is_host_key or is_called or ".svc" in host or (is_address_key and "." in host)
            )
            is_meant = (is_address_key if port else is_host_key and key != "h") and bool(
                _TOP_LEVEL.search(host)
            )
            may_be_secret = SENSITIVE.search(key) or key.endswith("pass")  # such as PROXY_PASS
            yield Address(host, port, is_certain, is_safe and is_meant and not may_be_secret)

"""Finds the addresses that a variable, a command line or a configuration file tells a program to
call.

An address counts by its form or by the name of its key. A name inside the cluster is later
confirmed by a Service, so
it needs less evidence than an outside host. Text that may be part of a credential never gives an
outside host.

For example:

    DB_HOST=db                      the key says that "db" is a host
    URL=https://api.example.com/v1  the scheme does; the port is 443
    curl shop                       the client program does
    LISTEN_ADDR=0.0.0.0:80          no address: the program does not call it

`addresses` splits a text into lines, `_in_line` a line into keys and values, and `_in_item` reads
one value. The patterns for keys match their `_normalised` form.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from pytest_k8sha.core.safety.free_text import SENSITIVE

# A URL or another word, with the "=", ":" or ">" that makes it a key; or the end of a shell
# command. After a space, ">" is a redirection, and not the end of an XML tag.
_WORD = re.compile(
    r"(?P<word>(?:[\w+.:-]{0,60}://(?:(?![,;][\w+.-]{1,30}://)[^\s\"'`<>|])*)|[^\s\"'`<>(){}\[\],;=|&]+)"
    r"(?P<assigns>[\"']?(?:[ \t]*[=:]|>)(?!=))?|(?P<end>[;|&])"
)
_COMMENT = re.compile(r"(?:^|\s)(?:#|//\s)|^\s*(?:;|//|--\s|!)")
_BLOCK_COMMENT = re.compile(r"<!--.*?(?:-->|\Z)|^[ \t]*/\*.*?(?:\*/|\Z)", re.DOTALL | re.MULTILINE)
# A key whose value begins on the next line: "hosts:", "hosts = [", "config: |".
_OPENING_KEY = re.compile(r"([\w.-]+)[\"']?\s*[:=]\s*[\[|>-]*$")
_NEXT_URL = re.compile(r"[\s,;\"'][\w+.-]{1,30}://")
# "db:5432", also with the prefixes of a DNS lookup, as in "dnssrv+_grpc._tcp.store".
_HOST_PORT = re.compile(
    r"(?:dns\w*\+)?(?:_[\w-]+\._tcp\.)?([a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?)\.?(?::(\d{1,5}))?"
)
_HOST_KEY = re.compile(
    r"(host|hostname|addr|address|\bserver|endpoint|url|\buri|\bupstream|\bseed|contact point|data source"
    r"|(proxy|grpc|cgi|wsgi) pass|^h)(e?s)?( list)?( ?\d+)?$"
)
"""A key whose value is a host even if it is a single word."""
_REMOTE_HOST_KEY = re.compile(r"\w (host|addr|address)(e?s)?$")
"""A key whose value is the name of another host. ``HOST`` and ``WEB_SERVER`` often have other values."""
_ADDRESS_KEY = re.compile(
    r"\b(dsn|broker|backend|target|node|peer|member|connect(ion( string)?)?|proxy|service|store|api|database|db)s?$"
)
"""A key whose value may also be the name of a product, as in ``CACHE_BACKEND=redis``."""
_NOT_CALLED = re.compile(
    r"\b(listen|bind|advertis|cors\b|allow|whitelist|trusted|public\b(?! client)|no ?proxy|non proxy|ignore|exclude)"
    r"|\b(server name|v(irtual )?host|image|origin|header|description|summary|message|comment|audience|echo|printf"
    r"|(redirect|callback|root|site|external|runbook) ur[il]|return|rewrite)s?$"
)
"""A key for the program's own address, for what it accepts, or for what it only shows."""
_PUBLIC = re.compile(r"\bpublic\b")
# A link for people, or the identifier of a schema. The program does not call it.
_DOCUMENT = re.compile(
    r"licen[cs]e|schemas?\b(?!.?registry)|xmlns|\b(docs?|documentation|help|homepage|logo|icon|terms|privacy|wiki)\b"
    r"|\.(xsd|dtd)\b|\bw3\.org"
)
# The schemes of URLs whose first part is not a host: s3://bucket, file:///etc.
_NOT_NETWORK = re.compile(
    r"(file|unix|s3a?|gs|spiffe|docker|classpath|sqlite3?|vault|secret|fd|k8s|kubernetes)$"
)
_CLIENTS = re.compile(r"curl|wget|nc|ncat|nslookup|ping|telnet|grpcurl|wait-for(-it)?(\.sh)?")
# A quick test that spares most lines the search word by word.
_MAY_HAVE_ADDRESS = re.compile(
    rf"[.:][\w/]|host|addr|server|point|ur[il]|stream|seed|source|pass|-h|{_CLIENTS.pattern}"
)
_TOP_LEVEL = re.compile(
    r"\.(com|net|org|edu|gov|info|biz|cloud|dev|app|tech|aws|internal|global|local|lan|corp|example|test|\d+"
    r"|(?!py|sh|js|ts|md|db|rb|so|go|id)[a-z]{2})$"
)
"""Tells a host without a scheme from the name of a file or a class."""
# The default port of each URL scheme.
_PORTS = {
    "http": 80,
    "ws": 80,
    "https": 443,
    "wss": 443,
    "postgres": 5432,
    "postgresql": 5432,
    "mysql": 3306,
    "mariadb": 3306,
    "redis": 6379,
    "rediss": 6379,
    "amqp": 5672,
    "amqps": 5671,
    "mongodb": 27017,
    "nats": 4222,
}


class Address(NamedTuple):
    """A host that a setting names. ``port`` is 0 if it is unknown.

    ``may_be_outside`` is whether it counts as an outside host if no Service has its name.
    """

    host: str
    port: int
    is_certain: bool
    """Whether it is surely meant as a host. Otherwise it counts only with a port of the Service that it names."""
    may_be_outside: bool
    must_resolve: bool = False
    """Whether the program is configured to call it, and it cannot be part of a credential. It may then be named if it
    does not resolve."""


def addresses(text: str, key: str = "") -> Iterator[Address]:
    """Yields the addresses in the value of ``key``, or in a file or script."""
    key = _normalised(key)
    if _is_excluded(key):
        return

    # A name that an nginx configuration defines is no host.
    upstreams = set(re.findall(r"^[ \t]*upstream\s+(\S+)\s*\{", text, re.MULTILINE))
    is_single_line = "\n" not in text.strip()

    # A line such as `hosts:` gives its key to the lines that are indented below it.
    parent = ""
    parent_indent = 0
    public_indent: int | None = None
    for line in _BLOCK_COMMENT.sub("", text).splitlines():
        content = _COMMENT.split(line, 1)[0].rstrip()
        if not content:
            continue

        indent = len(content) - len(content.lstrip(" \t-"))
        if indent <= parent_indent:
            parent = ""
        if public_indent is not None and indent <= public_indent:
            public_indent = None

        # A block such as `publicApi:` may have the program's own outside address, or a Service that it calls.
        if _is_excluded(_PUBLIC.sub("", parent)):
            continue

        outer_key = key if is_single_line else parent
        if _is_host_key(outer_key) or _MAY_HAVE_ADDRESS.search(content.lower()):
            for address in _in_line(
                content, line, outer_key, is_value=is_single_line and bool(key)
            ):
                if address.host in upstreams:
                    continue
                if public_indent is None:
                    yield address
                else:
                    yield address._replace(may_be_outside=False, must_resolve=False)

        if content[-1] in ":=[|>-":
            opening = _OPENING_KEY.search(content[-200:])
            if opening:
                parent = _normalised(opening[1])
                parent_indent = indent
                if public_indent is None and _PUBLIC.search(parent) and _is_excluded(parent):
                    public_indent = indent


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
    """Yields the addresses in one line. ``content`` is the line without its comment.

    Each word is a key, a client program such as curl, or a value. A key applies to the word after it, and to the rest
    of a list with commas.
    """
    is_whole = is_value and not re.search(r"[^,]\s", content.strip())
    has_at = "@" in line

    after_client = False
    is_first = not is_value
    has_secret = False
    value_end = 0  # where the last value of this key ended; 0 until it has one
    for match in _WORD.finditer(content):
        item = match["word"]
        if match["end"]:  # of a shell command
            after_client = False
            key = ""
            is_first = True
            value_end = 0
            continue
        if item == "-":  # of a list in YAML
            continue

        separator = content[value_end : match.start()] if value_end else ""
        if value_end and "," not in separator and not _is_excluded(key):
            key = ""

        is_url = "://" in item
        is_option = item.startswith("-")
        if not is_url and (match["assigns"] or item.endswith(":") or is_option):
            # In free text, such as a description, a word with a colon starts no new key.
            is_prose = (
                " " in separator and not is_option and _is_excluded(key) and not is_secret(key)
            )
            if not is_prose:
                key = _normalised(item)
            value_end = 0
            has_secret |= is_secret(key)
        elif _is_client(item) and not (is_url or is_value or _is_excluded(key)):
            after_client = True
            key = ""
        elif is_first and not key and item.replace("_", "").isalpha():  # a directive, or a program
            key = _normalised(item)
        else:
            value_end = match.end()
            may_be_host = after_client or "." in item or ":" in item or _is_host_key(key)
            if may_be_host and not _is_excluded(key):
                is_called = after_client and key not in {"u", "user", "o", "output"}
                is_user = has_at and _precedes_at(line, value_end)
                is_safe = not has_secret and not is_user
                yield from _in_item(
                    item, key, is_called=is_called, is_whole=is_whole, is_safe=is_safe
                )

            has_secret |= is_url and _has_secret_parameter(item)
        is_first = False


def _is_client(word: str) -> bool:
    """Whether a word names a program that connects to its argument."""
    program = word.rpartition("/")[2]
    return bool(_CLIENTS.fullmatch(program))


def _precedes_at(line: str, position: int) -> bool:
    """Whether an @ follows before the next URL. What stands before an @ may be a user or a password."""
    following = line[position : position + 500]
    return "@" in _NEXT_URL.split(following, 1)[0]


def _has_secret_parameter(url: str) -> bool:
    before_equal_signs = url.split("=")[:-1]
    return any(is_secret(part.rpartition("/")[2][-30:]) for part in before_equal_signs)


def _in_item(
    item: str, key: str, *, is_called: bool, is_whole: bool, is_safe: bool
) -> Iterator[Address]:
    """Yields the addresses in one word: a URL, a host with or without a port, or a list of those.

    ``is_called`` means that it is the argument of a client, ``is_whole`` that it is the whole value of its key, and
    ``is_safe`` that it cannot be part of a credential.
    """
    item = item.lower()
    is_url = "://" in item
    scheme = ""
    rest = item
    if is_url:
        prefix, _, rest = item.partition("://")
        scheme = prefix.rpartition(":")[2]  # the last part of jdbc:postgresql
    if _NOT_NETWORK.match(scheme):
        return
    if scheme == "dns":  # gRPC's dns:///HOST
        rest = rest.removeprefix("/")

    user, has_user, rest = rest.rpartition("@")
    before_path, *after_path = re.split(r"[/?#;]", user, maxsplit=1)
    if after_path:
        # The @ is in the path or the query, or the password has such a character. The host may be on either side.
        rest = f"{before_path.rpartition('@')[2]},{rest}"
        is_safe = False
    if has_user:
        rest = rest.removeprefix("//")
    authority, *path = re.split(r"[/?#;\\)}]", rest, maxsplit=1)

    is_safe = is_safe and not _DOCUMENT.search(f"{key} {item}")
    is_address_key = _is_host_key(key) or bool(_ADDRESS_KEY.search(key))
    for host, port in _hosts_and_ports(authority, scheme):
        if is_url:
            is_meant = is_address_key or is_called or is_whole or not scheme.startswith("http")
            is_called_url = is_safe and is_meant
            # A scheme without a default port, such as mem://cache, may have no host.
            must_resolve = is_called_url and (port > 0 or "." in host)
            yield Address(
                host, port, is_certain=True, may_be_outside=is_called_url, must_resolve=must_resolve
            )
            continue

        is_in_cluster = ".svc" in host
        is_file_path = path and not is_called and not is_in_cluster
        if not port and (has_user or is_file_path):
            continue  # an e-mail address, or a path

        is_certain = (
            _is_host_key(key) or is_called or is_in_cluster or (is_address_key and "." in host)
        )
        key_means_host = is_address_key if port else _is_host_key(key) and key != "h"
        is_meant = key_means_host and bool(_TOP_LEVEL.search(host))
        may_be_secret = SENSITIVE.search(key) or key.endswith("pass")  # such as PROXY_PASS
        may_be_named = is_safe and not may_be_secret

        if is_in_cluster:
            is_target = is_address_key or (is_whole and port > 0)
        else:
            is_target = bool(_REMOTE_HOST_KEY.search(key)) or (_is_host_key(key) and port > 0)
        yield Address(host, port, is_certain, may_be_named and is_meant, may_be_named and is_target)


def has_top_level_domain(host: str) -> bool:
    """Whether a name ends like one outside the cluster."""
    return bool(_TOP_LEVEL.search(host))


def _hosts_and_ports(authority: str, scheme: str) -> Iterator[tuple[str, int]]:
    """Yields the valid entries of a list such as ``a:1,b:2``. A missing port is the scheme's default, or 0."""
    for part in authority.split(","):
        if "=" in part:  # the options begin, and they may hold a password
            return

        match = _HOST_PORT.fullmatch(part)
        if match:
            port = int(match[2] or _PORTS.get(scheme, 0))
            if port <= 65535:
                yield match[1], port

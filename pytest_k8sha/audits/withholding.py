"""Creates a copy of records with names and addresses replaced by pseudonyms.

The copy has the same lines, times, verdicts and numbers in a chain of its own. Its last line cites the head of the
original. The same original always gives the same copy, so its holder can prove that nothing else differs.
"""

from __future__ import annotations

import ipaddress
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from pytest_k8sha.core.safety import hash_chain, record_line

_ROLES = frozenset({"operator", "witness", "approver", "owner", "participants", "answered_by"})
"""Fields whose values name people."""
_FIXED = frozenset(
    {
        "verdict",
        "reason_code",
        "status",
        "kind",
        "severity",
        "phase",
        "type",
        "relation",
        "unit",
        "id",
        "step",
        "provider",
        "controls",
    }
    | {"time", "started", "answered_at", "due", "next_date", "held_on"}
)
"""Fields whose values are this program's vocabulary, or times."""
_FREE_FORM = frozenset({"details", "diagnostics", "tables", "measures", "capabilities"})
"""Fields below which any key or value may come from a user or a cluster."""

_BEFORE, _AFTER = r"(?:(?<![A-Za-z0-9])|(?<=\\[nt]))", r"(?![A-Za-z0-9])"
"""Word boundaries that also hold inside Chinese text, which has no spaces, and after an escaped line end."""
_URL_HOST = r"://(?:[^\s/@\"']+@)?([A-Za-z0-9][A-Za-z0-9._-]*[A-Za-z0-9])"
"""Captures the host of a URL, after any user name: ``example.com`` in ``https://ada@example.com/x``."""
_MAP_HOST = r"[a-z0-9*-]+(\.[a-z0-9-]+)+"
"""A host in the dependency map, such as ``db.example.com`` or ``*.example.com``."""
_EMAIL = r"(?P<email>[A-Za-z0-9][A-Za-z0-9._%+-]{0,63}@(?:[A-Za-z0-9-]+\.)+[A-Za-z]{2,})"
_ADDRESS = (
    r"(?P<address>(?:\d{1,3}\.){3}\d{1,3}|(?<=ip-)(?:\d{1,3}-){3}\d{1,3}"
    r"|(?:[0-9A-Fa-f]{0,4}:){2,7}(?:(?:\d{1,3}\.){3}\d{1,3}|[0-9A-Fa-f]{0,4}))"
)
"""An IPv4 address, one in a node name such as ``ip-10-0-1-5``, or what may be an IPv6 address."""
_USER = r"(?P<user>(?:(?<=/home/)|(?<=/Users/))[\w.-]+)"
"""The user name in the path of a home folder."""


class Pseudonyms:
    """Gives each person, address and host of the records, and each of ``texts``, the same pseudonym everywhere.

    ``attachments`` are further texts in which to look for the hosts of URLs.
    """

    def __init__(
        self,
        records: Iterable[hash_chain.RecordFile],
        texts: Iterable[str] = (),
        attachments: Iterable[str] = (),
    ) -> None:
        self.counts: Counter[str] = Counter()
        self._pseudonyms: dict[str, str] = {}

        fields: list[tuple[str, str]] = []
        for record in records:
            for line in record.lines:
                fields += _fields("", line["data"])

        groups = [
            _EMAIL,
            _ADDRESS,
            _group("host", _hosts(fields, attachments)),
            _group("text", texts),
            _group("person", _people(fields)),
            _USER,
        ]
        # A match that begins or ends with a Chinese character needs no boundary there.
        start = rf"(?:{_BEFORE}|(?=[^\x00-\x7f]))"
        end = rf"(?:{_AFTER}|(?<=[^\x00-\x7f]))"
        self._pattern = re.compile(f"{start}(?:{'|'.join(groups)}){end}", re.IGNORECASE)

    def text(self, text: str) -> str:
        """Returns a text with every name and address replaced by its pseudonym, such as ``[person-1]``."""
        return self._pattern.sub(self._replace, text)

    def _replace(self, match: re.Match[str]) -> str:
        kind = str(match.lastgroup)
        value = " ".join(match[0].casefold().split())
        if kind == "address" and not _is_address(value):  # a time of day, a version
            return match[0]
        if value not in self._pseudonyms:
            self.counts[kind] += 1
            self._pseudonyms[value] = f"[{kind}-{self.counts[kind]}]"
        return self._pseudonyms[value]

    def record(
        self, record: hash_chain.RecordFile, digests: Mapping[str, tuple[str, int]]
    ) -> bytes:
        """Returns the copy of a record. ``digests`` maps the digest of each attachment to the digest and size of its
        copy, because the original digest could confirm a guessed name."""
        if not record.lines:
            return b""

        lines = [line.copy() for line in record.lines]
        for line in lines:
            line["data"] = self._value(
                {key: item for key, item in line["data"].items() if key != "salt"}, digests
            )

        origin: dict[str, Any] = {"length": record.length}
        text = f"Names and addresses are withheld in this copy. The original record has {record.length} lines"
        # Without a salt, the head could confirm a guess of the withheld names.
        if any("salt" in line["data"] for line in record.lines):
            origin["head"] = record.head
            text += f" and the head {record.head}"

        lines.append(
            {
                **lines[-1],
                "seq": len(lines),
                "kind": "note",
                "data": {"text": f"{text}.", "withheld": origin},
            }
        )
        content = []
        head = hash_chain.GENESIS
        for line in lines:
            raw, head = record_line.encode({**line, "prev": head})
            content.append(raw)
        return b"".join(content)

    def _value(
        self, value: Any, digests: Mapping[str, tuple[str, int]], *, free: bool = False
    ) -> Any:
        """Returns a copy of JSON data with pseudonyms. ``free`` means that it lies below one of `_FREE_FORM`."""
        if isinstance(value, str):
            if value in digests:
                new_digest, _ = digests[value]
                return new_digest
            return self.text(value)
        if isinstance(value, list):
            return [self._value(item, digests, free=free) for item in value]
        if not isinstance(value, dict):
            return value

        copy = {}
        for key, item in value.items():
            name = self.text(key) if free or not key.isidentifier() else key
            fixed = key in _FIXED and not free
            copy[name] = (
                item if fixed else self._value(item, digests, free=free or key in _FREE_FORM)
            )

        if "size" in value and str(value.get("sha256")) in digests:
            _, copy["size"] = digests[value["sha256"]]
        return copy


def _fields(key: str, value: Any) -> Iterator[tuple[str, str]]:
    """Yields each string with its key."""
    if isinstance(value, str):
        yield key, value
    elif isinstance(value, list):
        for item in value:
            yield from _fields(key, item)
    elif isinstance(value, dict):
        for name, item in value.items():
            yield "", name
            yield from _fields(name, item)


def _people(fields: list[tuple[str, str]]) -> set[str]:
    """Returns the people who have a role. For ``Ada Okafor <ada@example.com>``, also the name alone."""
    people = {value for key, value in fields if key in _ROLES}
    names = {re.split(r"[<(\uff08]", person)[0] for person in people}
    return people | names


def _hosts(fields: list[tuple[str, str]], attachments: Iterable[str]) -> set[str]:
    """Returns the hosts of all URLs, those of the dependency map, and those that store backups."""
    hosts: set[str] = set()
    for key, text in fields:
        hosts |= _url_hosts(text)
        if key in {"target", "detail"} and re.fullmatch(_MAP_HOST, text):
            hosts.add(text)
        elif key == "store":
            hosts.update(match[0] for match in re.finditer(_MAP_HOST, text))

    for text in attachments:
        hosts |= _url_hosts(text)
    return hosts


def _url_hosts(text: str) -> set[str]:
    return {host for host in re.findall(_URL_HOST, text) if "." in host}


def _group(kind: str, texts: Iterable[str]) -> str:
    """Returns a pattern for any of the texts, longest first. It also matches across line breaks and in JSON-escaped
    form."""
    forms = {text.strip() for text in texts} - {""}
    forms |= {_escape_non_ascii(form) for form in forms}

    patterns = []
    for form in sorted(forms, key=lambda form: (-len(form), form)):
        patterns.append(r"\s+".join(map(re.escape, form.split())))

    alternatives = "|".join(patterns) or "(?!)"  # an empty pattern would match everywhere
    return f"(?P<{kind}>{alternatives})"


def _escape_non_ascii(text: str) -> str:
    return re.sub(r"[^\x00-\x7f]", lambda match: f"\\u{ord(match[0]):04x}", text)


def _is_address(text: str) -> bool:
    """Whether the text is an IP address, optionally followed by a colon or port, as in ``dial fd00::1: refused``."""
    for candidate in (text, text.rpartition(":")[0]):
        try:
            return not ipaddress.ip_address(candidate.replace("-", ".")).is_unspecified
        except ValueError:
            continue
    return False

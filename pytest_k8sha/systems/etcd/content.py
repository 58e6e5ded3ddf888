"""Compares the contents of etcd key by key."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import sha256

from pytest_k8sha.clusters.kube.etcd import KeyValue

_FIELDS = KeyValue._fields[1:]


@dataclass
class Difference:
    """The keys in which a store differs from the expected content; false if there are none.

    ``changed`` has the names of the fields that differ, for each key.
    """

    missing: list[str] = field(default_factory=list)
    extra: list[str] = field(default_factory=list)
    changed: dict[str, list[str]] = field(default_factory=dict)

    def __bool__(self) -> bool:
        return bool(self.missing or self.extra or self.changed)

    def __str__(self) -> str:
        parts = []
        for name, keys in (
            ("missing", self.missing),
            ("extra", self.extra),
            ("changed", list(self.changed)),
        ):
            if not keys:
                continue

            example = keys[0]
            if name == "changed":
                example = f"{example} ({', '.join(self.changed[example])})"
            parts.append(f"{len(keys)} {name}, such as {example}")

        return "; ".join(parts) or "no difference"


def digest(content: Mapping[bytes, KeyValue]) -> str:
    """Returns a SHA-256 over the sorted live keys, each with its value, create and mod revision, version and lease.

    Unlike etcd's HashKV, it does not depend on the history or on when a member compacted it.
    """
    total = sha256()
    for key in sorted(content):
        key_value = content[key]
        numbers = (
            key_value.create_revision,
            key_value.mod_revision,
            key_value.version,
            key_value.lease,
        )
        for part in (key_value.key, key_value.value, *(b"%d" % number for number in numbers)):
            total.update(b"%d:" % len(part))  # keeps the encoding unambiguous
            total.update(part)
    return total.hexdigest()


def compare(expected: Mapping[bytes, KeyValue], actual: Mapping[bytes, KeyValue]) -> Difference:
    """Compares two contents key by key, in key order."""
    difference = Difference()
    for key in sorted({*expected, *actual}):
        name = key.decode("utf-8", "backslashreplace")
        if key not in actual:
            difference.missing.append(name)
        elif key not in expected:
            difference.extra.append(name)
        elif expected[key] != actual[key]:
            pairs = zip(_FIELDS, expected[key][1:], actual[key][1:], strict=True)
            difference.changed[name] = [label for label, a, b in pairs if a != b]
    return difference

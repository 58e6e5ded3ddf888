"""The rules for the names of objects, and for the keys and values of labels.

Each name is a path segment, and most kinds have a stricter rule. Roles and bindings have none: their names can have
any length, and contain spaces and control characters.

Sources: `IsDNS1123Label`, `IsDNS1123Subdomain`, `IsQualifiedName` and `IsValidLabelValue` in
k8s.io/apimachinery/pkg/util/validation, and
https://kubernetes.io/docs/concepts/overview/working-with-objects/names/#path-segment-names
"""

from __future__ import annotations

import re

PATH_SEGMENT = 'a string without / and %, other than "." and "..", is expected'

DNS_LABEL = r"[a-z0-9](?:[-a-z0-9]*[a-z0-9])?"
"""The pattern of a DNS-1123 label of any length, for use in other patterns."""

_SUBDOMAIN = re.compile(rf"{DNS_LABEL}(?:\.{DNS_LABEL})*\Z")
_LABEL = re.compile(r"(?:[A-Za-z0-9](?:[-A-Za-z0-9_.]*[A-Za-z0-9])?)?\Z")


def is_path_segment(name: object) -> bool:
    """Whether the name can be a part of a URL and of an etcd key."""
    return (
        isinstance(name, str)
        and name not in {"", ".", ".."}
        and "/" not in name
        and "%" not in name
    )


def is_dns_label(text: str) -> bool:
    """Whether a text may name a namespace (DNS-1123 label, at most 63 characters)."""
    return len(text) <= 63 and re.fullmatch(DNS_LABEL, text) is not None


def is_subdomain(text: str) -> bool:
    """Whether a text may name an object (DNS-1123 subdomain, at most 253 characters)."""
    return len(text) <= 253 and _SUBDOMAIN.match(text) is not None


def is_label_value(text: str) -> bool:
    """Whether a text may be the value of a label. It may be empty."""
    return len(text) <= 63 and _LABEL.match(text) is not None


def is_label_key(text: str) -> bool:
    """Whether a text may be the key of a label, such as ``app.kubernetes.io/name``."""
    prefix, slash, name = text.rpartition("/")
    return bool(name) and is_label_value(name) and (not slash or is_subdomain(prefix))

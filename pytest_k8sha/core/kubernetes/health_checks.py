"""The responses of an API server's health endpoints.

Source: https://kubernetes.io/docs/reference/using-api/health-checks/
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

_LINE = re.compile(r"^\[(?P<sign>[+-])\](?P<name>\S+) (?P<said>.*)$", re.MULTILINE)
"""Matches the line of one health check, such as ``[+]ping ok`` or ``[-]etcd failed: reason withheld``."""


@dataclass(frozen=True)
class Health:
    """The response of ``/readyz?verbose`` or ``/livez?verbose``.

    ``said`` has the text of each health check by its name, such as ``{"etcd": "ok"}``. ``failed`` and ``excluded``
    are names of checks, and ``text`` is the whole response.
    """

    ok: bool
    said: Mapping[str, str] = field(default_factory=dict)
    failed: tuple[str, ...] = ()
    excluded: tuple[str, ...] = ()
    text: str = ""


def parse_health(text: str, *, ok: bool) -> Health:
    """Parses the checks, one per line as in ``[+]etcd ok`` (``healthz.handleRootHealth`` of k8s.io/apiserver)."""
    results = {}
    failed = []
    excluded = []
    for line in _LINE.finditer(text):
        results[line["name"]] = line["said"]
        if line["sign"] == "-":
            failed.append(line["name"])
        elif line["said"].startswith("excluded"):
            excluded.append(line["name"])

    return Health(ok, results, tuple(failed), tuple(excluded), text)

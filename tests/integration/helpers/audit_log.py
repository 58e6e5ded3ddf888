"""Classifies the requests in an API server's audit log."""

from __future__ import annotations

from typing import Any
from urllib.parse import parse_qs, urlsplit

from pytest_k8sha.core.safety.guard import REVIEWS

READS = {"get", "list", "watch"}


def is_review(line: dict[str, Any]) -> bool:
    target = line.get("objectRef", {})
    return (
        line["verb"] == "create" and (target.get("apiGroup", ""), target.get("resource")) in REVIEWS
    )


def is_dry(line: dict[str, Any]) -> bool:
    """Whether the server took it for a rehearsal: by the query, and for a DELETE with a body by that."""
    asked = parse_qs(urlsplit(line["requestURI"]).query).get("dryRun") == ["All"]
    if line["verb"] in {"delete", "deletecollection"} and line.get("requestObject"):
        return bool(line["requestObject"].get("dryRun") == ["All"])
    return asked

"""What the config entries of Consul say, for the checks and the rules of ``k8sha lint``."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object


def exports_to_peers(exports: Object) -> set[tuple[str, str]]:
    """Returns the name and the peer of each export to a peer."""
    services = (exports.get("spec") or {}).get("services") or ()
    return {
        (s.get("name"), c["peer"])
        for s in services
        for c in s.get("consumers") or ()
        if c.get("peer")
    }

"""The permissions that a cause code lists, and whether one includes another."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import product
from typing import NamedTuple

_RESOURCE = re.compile(r"([^./ ]*)\.?([^/ ]*)(\S*) ?(.*)")
"""Splits ``deployments.apps/scale 'web'`` into resource, API group, subresource and object name."""


class Permission(NamedTuple):
    """One verb on one resource, as an RBAC rule grants it."""

    verb: str
    resource: str
    group: str = ""
    name: str = "*"

    def includes(self, other: Permission) -> bool:
        """Matches like RBAC. A non-resource URL is stored as the name, without a resource."""
        if self.verb not in {"*", other.verb} or self.group not in {"*", other.group}:
            return False
        if not (self.resource and other.resource):
            by_prefix = self.name.endswith("*") and other.name.startswith(self.name[:-1])
            return self.resource == other.resource and (by_prefix or self.name == other.name)

        resources = "*", other.resource, f"*/{other.resource.partition('/')[2]}"
        return self.resource in resources and self.name in {"*", other.name}


def beyond(granted: frozenset[Permission], covered: frozenset[Permission]) -> set[Permission]:
    """Returns the permissions that none of the known ones includes."""
    return {
        permission
        for permission in granted - covered
        if not any(other.includes(permission) for other in covered)
    }


@lru_cache(maxsize=256)
def parse(listed: str) -> frozenset[Permission]:
    return frozenset(_parse(listed))


def _parse(listed: str) -> Iterator[Permission]:
    """Reads ``get,list secrets 'ca',deployments.apps/scale;get /metrics``."""
    for rule in listed.split(";"):
        verbs, _, resources = rule.partition(" ")
        for verb, resource in product(verbs.split(","), resources.split(",")):
            if resource.startswith("/") or not (parts := _RESOURCE.fullmatch(resource)):
                yield Permission(verb, "", "", resource)
            else:
                plural, group, subresource, name = parts.groups()
                yield Permission(verb, plural + subresource, group, name or "*")

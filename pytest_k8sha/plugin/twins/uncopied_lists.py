"""Keeps a user's own test on a copy from taking a kind that was not copied for one without objects."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.clusters.providers.twin.snapshot import is_forbidden, remedy_for
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.safety.guard import Target
from pytest_k8sha.models.workloads.namespaces import has_own_name


class NotCopied(ApiError, Inconclusive):
    """Makes a test inconclusive. Code that can do without the list sees a refusal, as it would in the source."""


@dataclass
class UncopiedLists:
    """A `pytest_k8sha.core.safety.guard.Observer`. ``unread`` says for each resource why it was not copied."""

    administrator: str
    unread: Mapping[str, str]
    _written: set[tuple[str, str]] = field(default_factory=set)

    def sending(self, identity: str, method: str, path: str, body: Any) -> None:  # noqa: ARG002 - an `Observer`
        """Raises `NotCopied` for a list of such a kind, except where the test has its own objects."""
        __tracebackhide__ = True
        target = Target.of(path)
        resource = f"{target.resource}.{target.group}".rstrip(".")
        if method != "GET":
            self._written.add((resource, target.namespace))
            return

        # RBAC decides the reads of other users, and a copy has the namespaces of all its objects.
        is_list = identity == self.administrator and not target.name and resource != "namespaces"
        is_own = has_own_name(target.namespace) or (resource, target.namespace) in self._written
        if is_list and resource in self.unread and not is_own:
            reason = self.unread[resource]
            remedy = remedy_for(reason) if is_forbidden(reason) else "run this test on the source"
            message = f"the {resource} of the source were not copied ({reason}); {remedy}"
            raise NotCopied(403, method=method, path=path, reason="Forbidden", message=message)

    def answered(self, method: str, path: str, answer: Any) -> None:
        """The responses do not matter."""

"""Tells a team that others can read its Secrets, without naming them. Only a filtered report has these findings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import UNASSIGNED, ObjectRef, Verdict
from pytest_k8sha.reports.model import Finding
from pytest_k8sha.reports.narrowing import reads_secrets

if TYPE_CHECKING:
    from pytest_k8sha.reports.owners import Owners

CHECK, CODE = "TEN-ACC-001", "secrets-readable"
_SEEN = "an account outside the team may read its Secrets"
_REMEDY = (
    f"ask the cluster's administrators to remove this access: their unfiltered report names the binding under {CHECK}. "
    "Then rotate the credentials in these Secrets"
)


def exposes(name: str, code: str, related: Sequence[ObjectRef], namespace: str) -> bool:
    """Whether a finding of `CHECK` with these fields lets its account read Secrets of a namespace."""
    reviewed = next((ref.name for ref in related if ref.kind == "Namespace"), "")  # the account's own follows
    applies = reviewed == namespace or any(ref.kind == "ClusterRoleBinding" for ref in related)
    return applies and reads_secrets(name, code)


def findings(hidden: Sequence[Finding], namespaces: Iterable[str], owners: Owners) -> Iterator[Finding]:
    """Yields a finding for each namespace that the ``hidden`` findings of `CHECK` expose to another team."""
    failed = [(f, owners.locate(f, "tenancy")[1]) for f in hidden if f.verdict is Verdict.FAILED]
    for namespace in sorted(namespaces):
        ref, team = ObjectRef.for_namespace(namespace), owners.team_of(namespace)
        foreign = (finding for finding, owner in failed if owner != team or team in {"", UNASSIGNED})
        if dates := [f.since for f in foreign if exposes(f.name, f.code, f.related, namespace)]:
            finding = Finding(str(ref), Verdict.FAILED, _SEEN, remedy=_REMEDY, code=CODE, object=ref)
            yield replace(finding, namespace=namespace, team=team, since=min(filter(None, dates), default=""))

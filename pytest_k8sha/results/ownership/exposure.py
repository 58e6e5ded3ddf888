"""Tells a team that others can read its Secrets or use its pods, without naming them. Only a filtered report does.

It derives that from the findings of the check with `Tag.NEIGHBOUR_ACCESS`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import product
from typing import TYPE_CHECKING

from pytest_k8sha.core.access import permissions
from pytest_k8sha.core.access.claims import Claim
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import UNASSIGNED, ObjectRef, Verdict

if TYPE_CHECKING:
    from pytest_k8sha.results.ownership.owners import Owners

_RUN_CODE = (
    "get,create pods/exec,pods/attach;create,update,patch pods,pods/ephemeralcontainers,replicationcontrollers,"
    "deployments.apps,statefulsets.apps,daemonsets.apps,replicasets.apps,jobs.batch,cronjobs.batch"
)
CODES = {
    "secrets-readable": ("read its Secrets", "get,list,watch secrets"),
    "pods-accessible": (
        "run commands in its pods, or create pods that mount its Secrets",
        _RUN_CODE,
    ),
}
"""For each cause code, what an account may do, and the permissions that allow it."""
_REMEDY = (
    "ask the cluster's administrators to remove this access: their unfiltered report names the binding under {}. "
    "Then rotate the credentials in the namespace's Secrets"
)


def exposes(
    name: str, code: str, related: Sequence[ObjectRef], namespace: str, access: str
) -> bool:
    """Whether a finding with these fields gives its account an access of `CODES` to a namespace."""
    # The first related namespace is the one that was reviewed. The account's own namespace follows it.
    reviewed = next((ref.name for ref in related if ref.kind == "Namespace"), "")
    applies = reviewed == namespace or any(ref.kind == "ClusterRoleBinding" for ref in related)
    if not applies or access not in CODES:
        return False
    return Claim(name, code).access.grants_any(permissions.parse(CODES[access][1]))


def findings(
    hidden: Sequence[Finding], namespaces: Iterable[str], owners: Owners
) -> Iterator[Finding]:
    """Yields a finding for each namespace and access that the ``hidden`` findings give to another team."""
    remedy = _REMEDY.format(check_with(Tag.NEIGHBOUR_ACCESS))
    failed = [(f, owners.locate(f, "tenancy")[1]) for f in hidden if f.verdict is Verdict.FAILED]
    for namespace, (code, (action, _)) in product(sorted(namespaces), CODES.items()):
        ref = ObjectRef.for_namespace(namespace)
        team = owners.team_of(namespace)
        foreign = (
            finding for finding, owner in failed if owner != team or team in {"", UNASSIGNED}
        )
        dates = [f.since for f in foreign if exposes(f.name, f.code, f.related, namespace, code)]
        if dates:
            observation = f"an account outside the team may {action}"
            finding = Finding(
                str(ref), Verdict.FAILED, observation, remedy=remedy, code=code, object=ref
            )
            yield replace(
                finding, namespace=namespace, team=team, since=min(filter(None, dates), default="")
            )

"""Judges that give their findings an object and related objects.

The subject of a tenancy finding describes an attempt, such as a request or a connection. A check names the namespace,
tenant or persona once, and every result of the attempt refers to it.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import ref_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.rules.judge import CONTROL, Judge

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant


@dataclass
class _ObjectJudge(Judge):
    about: ObjectRef | None = None
    related: tuple[ObjectRef, ...] = ()

    def add(self, findings: Iterable[Finding]) -> None:
        super().add(finding if finding.subject == CONTROL else self._with_objects(finding) for finding in findings)

    def _with_objects(self, finding: Finding) -> Finding:
        ref = finding.object or self.about or ObjectRef.for_name(finding.name or finding.subject)
        related = dict.fromkeys(other for other in (*self.related, *finding.related) if other != ref)
        return replace(finding, object=ref, related=tuple(related))


def about(judge: Judge, obj: object, *related: object) -> Judge:
    """Returns a judge that adds to the same findings, with ``obj`` as the object of those whose subject is a text.

    ``related`` follow the related objects that ``judge`` already has. If ``obj`` is None, a finding is about its own
    name. Positive controls belong to the whole check, and get no object.
    """
    scoped = _ObjectJudge(**vars(judge))
    scoped.about = ref_of(obj)
    scoped.related += tuple(filter(None, map(ref_of, related)))
    return scoped


def about_namespace(judge: Judge, namespace: str, *related: object) -> Judge:
    return about(judge.within(namespace), ObjectRef.for_namespace(namespace), *related)


def about_tenant(judge: Judge, tenant: Tenant, *related: object) -> Judge:
    """Violations are attributed to the tenant's default namespace."""
    return about(judge.within(tenant.namespace), tenant, *related)


def about_persona(judge: Judge, persona: Persona, namespaces: Sequence[str] = ()) -> Judge:
    """For a persona's requests in ``namespaces``. The cluster is related if the requests can affect any tenant: they
    are in several namespaces, or at the cluster scope, which is the empty name."""
    related = [ObjectRef.for_name(persona.user, "User")]
    related += [ObjectRef.for_namespace(name) for name in (*namespaces[:1], persona.home) if name]
    if len(namespaces) > 1 or "" in namespaces:
        related.append(persona.cluster.ref)
    return about(judge, persona, *related)

"""Finds the workloads, and the Secrets and ConfigMaps in use, that nothing visible would recreate."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.configuration import SECRETS_UNREAD
from pytest_k8sha.checks.restore.rebuild.origins import (
    INVISIBLE,
    Answer,
    Origin,
    Origins,
    is_from_infrastructure_code,
)
from pytest_k8sha.checks.restore.rebuild.support import NeededObject, Use
from pytest_k8sha.clusters.kube.changes import managed_by
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import Object, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.workloads.pod_references import references

if TYPE_CHECKING:
    from pytest_k8sha.models.workloads.model import Inventory

WORKLOAD = "unmanaged-workload"
REMEDY = (
    "add it to the GitOps repository (a Secret only in encrypted form), or to a backup outside the cluster. If "
    "Terraform or a pipeline creates it, accept this with that reason"
)
_PUBLISHED = {"kube-root-ca.crt", "openshift-service-ca.crt"}
"""The ConfigMaps that the control plane puts into each namespace."""


def findings(
    origins: Origins, inventory: Inventory, is_selected: Callable[[str], bool]
) -> Iterator[Finding]:
    """Judges workloads and their configuration. Yields nothing if the cluster shows no way to recreate any."""
    cron_jobs = origins.objects.list("batch", "CronJob")
    candidates = [(workload.obj, workload.pod) for workload in inventory.workloads]
    candidates += [(obj, pod_spec_of(obj)) for obj in cron_jobs]

    is_declared = any(
        origins.source_of(obj) or is_from_infrastructure_code(obj) for obj, _ in candidates
    )
    if not (is_declared or origins.backups or origins.listing_sources):
        return

    # A backup tool has to be installed before it can restore anything.
    tool_namespaces = {backup.tool_namespace for backup in origins.backups}
    judged: dict[ObjectRef, Origin] = {}
    uses = list(_certificates(origins, inventory))
    for obj, spec in candidates:
        ref = ObjectRef.of(obj)
        is_stopped = value_at(obj, "spec.replicas") == 0 or value_at(obj, "spec.suspend")
        if is_stopped or ref.namespace in tool_namespaces or not is_selected(ref.namespace):
            continue

        judged[ref] = origins.of_workload(obj)

        # The finding of a workload stands for its configuration too.
        if judged[ref].answer is not Answer.NO:
            uses += [(used, obj) for used in configuration_of(spec, ref.namespace)]

    for ref, origin in judged.items():
        yield finding(ref, origin, WORKLOAD)

    neighbours = grouped((obj["metadata"]["namespace"], obj) for obj, _ in candidates)
    reported = {needed.ref for needed in origins.declared(NeededObject)}
    for ref, users in grouped(uses).items():
        if ref not in reported and not origins.configuration.is_missing(ref):
            yield _used(origins, ref, users, neighbours.get(ref.namespace, []))


def configuration_of(spec: Object, namespace: str) -> Iterator[ObjectRef]:
    """Yields the Secrets and ConfigMaps without which a pod does not start on a new node."""
    for reference in references(spec):
        if reference.kind in {"Secret", "ConfigMap"} and reference.name not in _PUBLISHED:
            yield ObjectRef(reference.kind, reference.name, namespace)
    for entry in spec.get("imagePullSecrets") or ():
        if entry.get("name"):
            yield ObjectRef("Secret", entry["name"], namespace)


def finding(ref: ObjectRef, origin: Origin, code: str, context: str = "") -> Finding:
    """Returns the finding for an origin. A failure is a suggestion, since what is invisible may create the object."""
    if origin.answer is Answer.YES:
        return Finding.passed(ref, origin.reason)
    if origin.answer is Answer.UNKNOWN:
        return Finding.skipped(ref, origin.reason)

    seen = f"{context}{origin.reason}, and no recent backup outside the cluster includes it. {INVISIBLE}"
    return Finding.failed(ref, seen, remedy=REMEDY, code=code, suggestion=True)


def _certificates(origins: Origins, inventory: Inventory) -> Iterator[tuple[ObjectRef, Object]]:
    """Yields the TLS Secrets of the Ingresses that would be recreated, each with its Ingress."""
    for ingress in inventory.ingresses:
        ref = ObjectRef.of(ingress)
        for entry in value_at(ingress, "spec.tls") or ():
            if entry.get("secretName") and origins.of(ref, ingress).answer is Answer.YES:
                yield ObjectRef("Secret", entry["secretName"], ref.namespace), ingress


def _used(
    origins: Origins, ref: ObjectRef, users: Sequence[Object], neighbours: Sequence[Object]
) -> Finding:
    obj = origins.configuration.find(ref)
    origin = origins.of(ref, obj)
    if obj is None and origin.answer is Answer.NO and ref not in origins.generated:
        unread = SECRETS_UNREAD if ref.kind == "Secret" else "the ConfigMaps were not read"
        if origins.unread or _may_be_generated(origins, ref, users, neighbours):
            return Finding.skipped(ref, f"a chart or an operator may create it; {unread}")
        origin = Origin(Answer.NO, f"no GitOps source lists it ({unread})")

    names = sorted({str(ObjectRef.of(user)) for user in users})
    return finding(ref, origin, Use.CONFIGURATION.value, f"it is needed by {listed(names)}; ")


def _may_be_generated(
    origins: Origins, ref: ObjectRef, users: Sequence[Object], neighbours: Sequence[Object]
) -> bool:
    """Whether an object that cannot be read may come from something that does not list what it creates."""

    def lists_its_objects(obj: Object) -> bool:
        is_operated = owner_of(obj) or not (pod_spec_of(obj) or obj["kind"] == "Ingress")
        if is_operated:
            return False
        source = origins.source_of(obj) or managed_by(obj)
        return not source or source in origins.listing_sources

    if ref.namespace in origins.with_other_generators or not all(map(lists_its_objects, users)):
        return True

    # Operators and charts name a Secret after their database, as in orders-app.
    others = [obj for obj in neighbours if not lists_its_objects(obj)]
    return any((owner_of(obj).get("name") or name_of(obj)) in ref.name for obj in others)

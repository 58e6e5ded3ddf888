"""Adapts the failed findings of every check to the platform or operator that manages their objects."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.core.add_ons import ObjectManager
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.kubernetes.owners import controller, workload_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.core.model import Impact, ObjectRef
from pytest_k8sha.experiments.probes.cluster_health import managed_control_plane
from pytest_k8sha.models.workloads import managers, remedies
from pytest_k8sha.models.workloads.namespaces import is_managed

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.catalogue.declaration import CheckSpec
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object

_REHEARSALS = "AVL-WIF-"


class ManagedObjects:
    """Looks up the objects of one check's findings, in the lists that the run has read."""

    def __init__(self, cluster: Cluster, spec: CheckSpec) -> None:
        self._lists = cluster.snapshot
        self._spec = spec
        self._by_name: dict[tuple[str, str, str], dict[str, Object]] = {}

        nodes = self._lists.cached("v1", "Node") or ()
        service = managed_control_plane.managed_by(cluster.capabilities.version, nodes)
        self._service = service.name if service else ""
        self._minor = minor_of(cluster.capabilities.version)

    def adapt(self, finding: Finding) -> Finding:
        """Returns the finding without a remedy or patch that would be reverted. Its verdict and identity stay."""
        ref = finding.object
        if not finding.is_failed or ref is None:
            return finding

        # A backup is configured outside the object whose data it saves.
        if self._spec.suite == "restore" and not finding.fix:
            return finding

        # A patch shows which objects the remedy changes, such as the binding that grants a permission.
        changes = finding.fix.changes if finding.fix else ()
        changed = [ObjectRef(c.kind, c.name, c.namespace, c.api_version) for c in changes]
        for target in changed or [ref]:
            obj = self._find(target)
            if obj is None:
                continue

            manager = managers.manager_of(obj, self._service)
            if manager:
                manager = managers.at_version(manager, self._minor)
                is_setting = target == ref and self._is_about_setting(finding)
                pods = self._colocated_pods(ref, finding)
                return managers.with_manager(finding, manager, is_setting=is_setting, pods=pods)

            operator = self._operator_of(obj)
            if operator:
                return managers.with_manager(finding, operator, is_setting=False)

            # A patch has this warning already.
            if not finding.fix and self._edits_pod_template(finding):
                return replace(finding, remedy=remedies.for_deployed(obj, finding.remedy))
        return finding

    def _operator_of(self, obj: Object) -> ObjectManager | None:
        """Only rehearsals need this. The rules about workloads name the operator's own fields (`remedies`)."""
        owner = controller(obj)
        if self._spec.id.startswith(_REHEARSALS) and owner and "." in group_of(owner):
            return ObjectManager("its operator", f"{owner['kind']} {owner['name']}")
        return None

    def _is_about_setting(self, finding: Finding) -> bool:
        # An exposed tenant and data without a backup stay problems, whoever manages the object.
        if self._spec.suite in {"tenancy", "restore"}:
            return False
        if self._spec.on_manifests:
            return True

        is_custom = finding.object is not None and _is_custom(finding.object)
        return is_custom and finding.location.field.startswith(("spec", "metadata"))

    def _edits_pod_template(self, finding: Finding) -> bool:
        is_in_template = finding.location.field.startswith("spec.template.")
        return is_in_template and self._is_about_setting(finding)

    def _colocated_pods(self, ref: ObjectRef, finding: Finding) -> list[Object]:
        if not finding.code.startswith(managers.IN_ONE_PLACE):
            return []

        pods = self._cached("v1", "Pod", ref.namespace)
        return [pod for pod in pods if workload_of(pod) == (ref.kind, ref.name) and is_serving(pod)]

    def _find(self, ref: ObjectRef) -> Object | None:
        key = (ref.api_version, ref.kind, ref.namespace)
        if key not in self._by_name:
            self._by_name[key] = {name_of(obj): obj for obj in self._cached(*key)}
        return self._by_name[key].get(ref.name) or self._request(ref)

    def _cached(self, api_version: str, kind: str, namespace: str) -> list[Object]:
        if self._lists.cached(api_version, kind) is None:
            return []
        return self._lists.list(api_version, kind, namespace)

    def _request(self, ref: ObjectRef) -> Object | None:
        """Custom resources are not cached. Only those in a platform's own namespaces are worth a request."""
        if self._spec.impact is Impact.OBSERVE and _is_custom(ref) and is_managed(ref.namespace):
            with suppress(K8shaError):  # the checks report what cannot be read
                resource = self._lists.client.resource(ref.api_version, ref.kind)
                read = partial(resource.get, ref.name, ref.namespace)
                return self._lists.derived((__name__, ref), read)
        return None


def _is_custom(ref: ObjectRef) -> bool:
    return "." in ref.api_version

"""Builds the `Inventory` of a set of manifests for the rules, and tracks what the manifests cannot show."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, labels_of
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of, template_of
from pytest_k8sha.core.kubernetes.selectors import is_label_selector, required_labels
from pytest_k8sha.lint import kinds
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import Report
from pytest_k8sha.lint.for_systems.custom_resources import PASSIVE_RESOURCES
from pytest_k8sha.models.rbac.access_types import Pair, Rule
from pytest_k8sha.models.workloads import keda
from pytest_k8sha.models.workloads.custom_kinds import (
    WORKLOAD_KINDS,
    WorkloadKind,
    by_group_and_kind,
    controller_labels,
)
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.workload import KINDS, has_template

if TYPE_CHECKING:
    from pytest_k8sha.clusters.dependencies.graph import DependencyMap
    from pytest_k8sha.lint.sources.manifest import Manifest

DEFAULT = "default"

QUIET_GROUPS = ("external-secrets.io", "bitnami.com", "k8sha.dev")
QUIET_KINDS = frozenset(["GrafanaDashboard"])
"""Custom resources that create no pods or Services, in addition to the `PASSIVE_RESOURCES` of the systems."""

CLUSTER_SCOPED = frozenset({
    "Namespace", "CustomResourceDefinition", "APIService", "ClusterConfiguration",
    "ClusterRole", "ClusterRoleBinding", "PriorityClass", "IngressClass", "RuntimeClass",
    "PersistentVolume", "StorageClass", "CSIDriver",
    "ValidatingWebhookConfiguration", "MutatingWebhookConfiguration",
    "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding",
})  # fmt: skip


@dataclass
class ManifestSet:
    """The manifests that are applied together. ``namespace`` applies to objects without one. ``complete`` is false if
    an object could not be read, since it might be the one that a rule looks for."""

    manifests: Sequence[Manifest]
    namespace: str
    complete: bool = True
    inventory: Inventory = field(default_factory=Inventory)
    foreign: set[str] = field(default_factory=set)
    """Namespaces with custom resources whose controllers may create pods and Services."""

    def __post_init__(self) -> None:
        """Gives each object its namespace, and sorts it into the inventory: as a workload, a pod, or what refers to
        them."""
        pods: list[Object] = []
        custom_workloads: dict[WorkloadKind, list[Object]] = {}
        inventory = self.inventory
        lists = {
            "Service": inventory.services,
            "PodDisruptionBudget": inventory.budgets,
            "HorizontalPodAutoscaler": inventory.autoscalers,
            "LimitRange": inventory.limits,
            "Ingress": inventory.ingresses,
        }
        for manifest in self.manifests:
            obj = manifest.data
            if manifest.kind not in CLUSTER_SCOPED:
                obj["metadata"].setdefault("namespace", self.namespace)

            obj["metadata"].setdefault("name", manifest.name)
            custom = manifest.is_of_add_on
            group_kind = (manifest.group, manifest.kind)
            workload_kind = by_group_and_kind().get(group_kind) if custom else None
            if manifest.kind in KINDS and not custom:
                inventory.workloads.append(Workload(obj))
            elif workload_kind and _is_valid(manifest):
                custom_workloads.setdefault(workload_kind, []).append(obj)
            elif manifest.kind != "Job" and has_template(obj) and _is_valid(manifest):
                inventory.workloads.append(Workload(obj))
            elif manifest.kind in lists and not custom:
                lists[manifest.kind].append(obj)
            elif manifest.kind == "Pod":
                pods.append(obj)
            elif group_kind == (keda.GROUP, keda.KIND):
                inventory.autoscalers += keda.autoscalers(obj)
            elif template := _template(obj):
                pods.append(_pod(obj, template))
            elif custom and not _is_passive(manifest):
                self.foreign.add(manifest.namespace)

        for entry, objects in custom_workloads.items():
            self._add_custom_workloads(entry, objects)

        by_kind = grouped(((each.group, each.kind), each.data) for each in self.manifests)
        inventory.objects = lambda group, kind: by_kind.get((group, kind), [])
        inventory.pods = pods  # this assignment makes the inventory rebuild its indexes

    def _add_custom_workloads(self, kind: WorkloadKind, objects: list[Object]) -> None:
        self.inventory.workloads = kind.add_workloads(self.inventory.workloads, objects)
        resolved = {id(workload.obj) for workload in self.inventory.workloads}
        # A custom workload that could not be resolved still creates pods, which no template shows.
        self.foreign |= {obj["metadata"]["namespace"] for obj in objects if id(obj) not in resolved}

    @cached_property
    def other_pods(self) -> Inventory:
        """The Pods, Jobs and CronJobs as workloads, for the rules about containers. Helm's hooks are left out."""
        workloads = []
        for manifest in self.of_kind("Pod", "Job", "CronJob"):
            obj = manifest.data
            template = obj if manifest.kind == "Pod" else _template(obj)
            if not manifest.is_of_add_on and template and "helm.sh/hook" not in annotations_of(obj):
                workloads.append(Workload({**obj, "spec": {"template": template}}))

        return Inventory(
            workloads=workloads, services=self.inventory.services, limits=self.inventory.limits
        )

    @cached_property
    def dependencies(self) -> DependencyMap:
        """The calls that the settings of the workloads declare."""
        # Only input with Services needs it.
        from pytest_k8sha.clusters.dependencies.declared import map_of

        manifests = self.of_kind(*KINDS, "Job", "CronJob", "Pod", "Service", "ConfigMap")
        objects = []
        for manifest in manifests:
            is_test = str(annotations_of(manifest.data).get("helm.sh/hook")).startswith("test")
            if "." not in manifest.group and not is_test:
                objects.append(manifest.data)
        return map_of(objects)

    def of_kind(self, *kinds: str) -> list[Manifest]:
        return [manifest for manifest in self.manifests if manifest.kind in kinds]

    def shows_pods(self, namespace: str) -> bool:
        """Whether the manifests seem to have all pods of a namespace."""
        some = self.inventory.indexes.workloads[namespace] or self.inventory.indexes.pods[namespace]
        return bool(some) and self.complete and namespace not in self.foreign

    def later_labels(self, namespace: str, selector: Mapping[str, Any]) -> list[str]:
        """Returns the selector labels that no template has, but that pods may get at run time: from their controller,
        from a program that may patch pods (as a database labels its leader), or from one that creates its own pods.
        Empty if such labels are not why the selector matches nothing."""
        # The selector of a Service is a plain mapping.
        wanted = required_labels(selector) if is_label_selector(selector) else selector

        indexes = self.inventory.indexes
        label_indexes = indexes.template_labels(namespace), indexes.pod_labels(namespace)
        later = []
        in_templates = {}
        for key, value in wanted.items():
            if any(index.has_key(key) for index in label_indexes):
                in_templates[key] = value
            else:
                later.append(key)

        if not in_templates and "create" in self._verbs_on_pods:
            return later

        # The other labels must select some pod, which may then get the later ones.
        rest = {"matchLabels": in_templates} if in_templates else None
        if not any(next(index.select(rest), None) for index in label_indexes):
            return []

        may_patch_pods = bool(self._verbs_on_pods - {"create"})
        if may_patch_pods or controller_labels().issuperset(later):
            return later
        return []

    @cached_property
    def _verbs_on_pods(self) -> set[str]:
        """The verbs with which the roles allow creating or changing pods."""
        verbs = set()
        for role in self.of_kind("Role", "ClusterRole"):
            for rule in role.data.get("rules") or []:
                for verb in ("create", "patch", "update"):
                    if Rule.of(rule).matches(Pair(verb, "", "pods")):
                        verbs.add(verb)
        return verbs

    def shows_services(self, namespace: str) -> bool:
        """Whether the manifests seem to have all Services of a namespace."""
        some = self.inventory.indexes.services[namespace]
        return bool(some) and self.complete and namespace not in self.foreign


def usual_namespace(manifests: Iterable[Manifest]) -> str:
    """Returns the namespace for objects without one. Charts omit it from some templates, but install all into one
    namespace. So if the workloads and their Services name exactly one, it is used; otherwise ``default``."""
    usual_kinds = {*KINDS, "Service", "PodDisruptionBudget", "HorizontalPodAutoscaler", "Ingress"}
    names = set()
    for manifest in manifests:
        if manifest.namespace and (manifest.kind in usual_kinds or _is_custom_workload(manifest)):
            names.add(manifest.namespace)
    return names.pop() if len(names) == 1 else DEFAULT


def _is_custom_workload(manifest: Manifest) -> bool:
    return manifest.is_of_add_on and any(manifest.kind == entry.kind for entry in WORKLOAD_KINDS)


def _is_passive(manifest: Manifest) -> bool:
    """Whether a custom resource is known to create no pods or Services."""
    if manifest.kind in QUIET_KINDS or manifest.group.endswith(QUIET_GROUPS):
        return True
    return any(
        manifest.kind in entry.kinds or manifest.group.endswith(entry.api_groups)
        for entry in PASSIVE_RESOURCES
    )


def _is_valid(manifest: Manifest) -> bool:
    """Whether the fields that a custom resource shares with a Deployment have the types that the rules expect."""
    report = Report(manifest.path)
    spec = manifest.data.get("spec")
    if not isinstance(spec, dict) or not isinstance(spec.get("replicas", 1), int):
        return False

    shapes = {"template": "V1PodTemplateSpec", "selector": "V1LabelSelector"}
    for name in shapes.keys() & spec.keys():
        structure.check(report, manifest.node(f"spec.{name}")[0], kinds.shape_of(shapes[name]))

    return all(finding.rule in {structure.UNKNOWN, structure.EMPTY} for finding in report.findings)


def _template(obj: Object) -> Object:
    """Returns the pod template of an object of any kind, such as a Job or a CronJob; empty without one."""
    has_template = obj.get("kind") != "Pod" and pod_spec_of(obj).get("containers")
    return template_of(obj) if has_template else {}


def _pod(obj: Object, template: Object) -> Object:
    """Returns the pod that the object's controller would create."""
    owner = {
        "kind": "Job" if obj["kind"] == "CronJob" else obj["kind"],
        "name": obj["metadata"]["name"],
    }
    meta = {key: obj["metadata"][key] for key in ("name", "namespace")}
    meta |= {"labels": labels_of(template), "ownerReferences": [{**owner, "controller": True}]}
    return {"kind": "Pod", "metadata": meta, "spec": template["spec"]}

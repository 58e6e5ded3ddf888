"""The objects of a text, each with the places of its fields, and what the API server would refuse of them."""

from __future__ import annotations

import re
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.chaos.lint import objects as chaos_objects
from pytest_k8sha.chaos.lint import structure, tree
from pytest_k8sha.chaos.lint.finding import Finding, Report, Rule
from pytest_k8sha.kube import object_types
from pytest_k8sha.lint import kinds

if TYPE_CHECKING:
    from pytest_k8sha.lint.files import Text

PAGE = "docs/lint.md"

UNREADABLE = Rule(
    "LNT-001",
    "error",
    "A file without manifests that can be read",
    "It does not exist, is not YAML, or is a template that has not been rendered. Nothing in it was checked; the exit "
    "code is 2.",
    "correct the file, render it, or leave it out",
    page=PAGE,
)
REFUSED = Rule(
    "LNT-002",
    "error",
    "An object that the API server refuses",
    "A required field is missing, or a value has another type than its field.",
    "correct the field",
    fix="puts quotes around numbers where a text is needed, and removes them where none is",
    page=PAGE,
)
UNKNOWN = Rule(
    "LNT-003",
    "warning",
    "A field that the kind does not have",
    "kubectl refuses it, and other clients drop it in silence: a misspelt readinessProbe is no probe.",
    "spell the field as the API does",
    page=PAGE,
)
REMOVED = Rule(
    "LNT-004",
    "error",
    "A version that Kubernetes no longer serves",
    "The API server answers that it has no match for the kind.",
    "write the version that is served",
    page=PAGE,
)
RULES = (UNREADABLE, REFUSED, UNKNOWN, REMOVED)

SERVED = {
    "Deployment": "apps/v1",
    "StatefulSet": "apps/v1",
    "DaemonSet": "apps/v1",
    "ReplicaSet": "apps/v1",
    "CronJob": "batch/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "PodDisruptionBudget": "policy/v1",
    "Ingress": "networking.k8s.io/v1",
    "IngressClass": "networking.k8s.io/v1",
    "NetworkPolicy": "networking.k8s.io/v1",
    "Role": "rbac.authorization.k8s.io/v1",
    "ClusterRole": "rbac.authorization.k8s.io/v1",
    "RoleBinding": "rbac.authorization.k8s.io/v1",
    "ClusterRoleBinding": "rbac.authorization.k8s.io/v1",
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "APIService": "apiregistration.k8s.io/v1",
    "MutatingWebhookConfiguration": "admissionregistration.k8s.io/v1",
    "ValidatingWebhookConfiguration": "admissionregistration.k8s.io/v1",
    "FlowSchema": "flowcontrol.apiserver.k8s.io/v1",
    "PriorityLevelConfiguration": "flowcontrol.apiserver.k8s.io/v1",
    "PriorityClass": "scheduling.k8s.io/v1",
    "RuntimeClass": "node.k8s.io/v1",
    "EndpointSlice": "discovery.k8s.io/v1",
    "StorageClass": "storage.k8s.io/v1",
    "CSIDriver": "storage.k8s.io/v1",
    "Job": "batch/v1",
    **dict.fromkeys(["Pod", "Service", "ConfigMap", "Secret", "ServiceAccount", "PersistentVolumeClaim"], "v1"),
}
"""The version in which a kind is served. Autoscalers are served as ``autoscaling/v1`` too."""
GROUPS = frozenset({"extensions", *(version.rpartition("/")[0] for version in SERVED.values())})

UNCHANGED = frozenset(
    [
        "Deployment",
        "StatefulSet",
        "DaemonSet",
        "PodDisruptionBudget",
        "CronJob",
        "Role",
        "ClusterRole",
        "RoleBinding",
        "ClusterRoleBinding",
    ]
)
"""Kinds whose earlier versions have the same fields."""

SPECIFIED = {
    **dict.fromkeys(["Deployment", "StatefulSet", "DaemonSet"], ("spec", "spec.template.spec")),
    **dict.fromkeys(["Pod", "Service", "PodDisruptionBudget", "HorizontalPodAutoscaler", "Ingress"], ("spec",)),
}
"""What the API server asks for besides the fields that the client calls required."""

_HELM_SOURCE = re.compile(r"# Source: (\S+)")
_STEP = re.compile(r"\[name=([^\]]*)\]|\[(\d+)\]|([^.\[\]]+)")


@dataclass(frozen=True)
class Manifest:
    """One object. ``data`` is what the API server would get: without places and without nulls."""

    path: str
    root: tree.Node
    data: dict[str, Any]
    shared: bool = False
    source: str = ""
    """The template that Helm made it from."""

    @property
    def kind(self) -> str:
        return str(self.data["kind"])

    @property
    def group(self) -> str:
        return str(self.data["apiVersion"]).rpartition("/")[0]

    @property
    def name(self) -> str:
        return str(self.data["metadata"].get("name") or self.data["metadata"]["generateName"])

    @property
    def namespace(self) -> str:
        return str(self.data["metadata"].get("namespace") or "")

    def node(self, path: str) -> tuple[tree.Node, bool]:
        """The node of a field such as ``spec.containers[name=web].image``, and whether the manifest has it; else that
        of the nearest field above."""
        node = self.root
        for name, index, key in _STEP.findall(path):
            below = node.get(key) if key else _member(node, name, index)
            if below is None:
                return node, False
            node = below
        return node, True


def _member(node: tree.Node, name: str, index: str) -> tree.Node | None:
    if index:
        return node.members[int(index)] if int(index) < len(node.members) else None
    return next((member for member in node.members if str(member.text("name")) == name), None)


@dataclass
class Document:
    """What a text holds."""

    manifests: list[Manifest] = field(default_factory=list)
    findings: list[Finding] = field(default_factory=list)


def read(text: Text) -> Document:
    """Reads the objects of a text. A document with neither apiVersion nor kind belongs to another program, and is no
    mistake in a folder."""
    result = Document()
    documents, mistakes = tree.parse(text.text)
    lines = text.text.split("\n") if mistakes else []
    for mistake in mistakes:
        if "{{" in "".join(lines[max(mistake.line - 2, 0) : mistake.line]):
            message = "it has {{, as templates do, and was not rendered: helm template CHART | k8sha lint -"
            result.findings = [_finding(UNREADABLE, text, mistake, message)]
            return result
        rule = UNREADABLE if mistake.fatal else chaos_objects.TWICE
        result.findings.append(_finding(rule, text, mistake, mistake.message))
    sources = _helm_sources(text.text)
    for document in documents:
        for root in chaos_objects.objects(document.root):
            if root.value is None:
                continue
            if not text.explicit and not {"apiVersion", "kind"} & root.entries.keys():
                continue
            report = Report(text.path, api="the kind")
            data = _without_nulls(root.plain())
            if not text.explicit and _is_configuration(data):
                continue
            if _is_object(report, root, data):
                source = max(((line, name) for line, name in sources if line <= root.line), default=(0, ""))[1]
                manifest = Manifest(text.path, root, data, document.shared, source)
                if _check(report, manifest):
                    result.manifests.append(manifest)
            if variable := _unfilled(root, report):
                message = (
                    f"it has {variable.raw}, as templates do, and was not rendered: envsubst < FILE | k8sha lint -"
                )
                result.findings.append(_finding(UNREADABLE, text, tree.Mistake(*variable.place, ""), message))
            else:
                result.findings += report.findings
    return result


def _unfilled(root: tree.Node, report: Report) -> tree.Node | None:
    """A value such as ``${REPLICAS}`` where no text can stand."""
    refused = {finding.field for finding in report.findings if finding.rule is REFUSED}
    nodes = root.walk() if refused else ()
    return next((node for node in nodes if node.field in refused and re.match(r"\$[{\w]", node.raw)), None)


def _finding(rule: Rule, text: Text, mistake: tree.Mistake, message: str) -> Finding:
    line, column = mistake.line, mistake.column
    return Finding(text.path, line, column, rule, rule.severity, mistake.field, message, rule.remedy)


def _helm_sources(text: str) -> list[tuple[int, str]]:
    """The comments by which Helm names a template, with their lines."""
    if "# Source: " not in text:
        return []
    lines = enumerate(text.split("\n"))
    return [(number, match[1]) for number, line in lines if (match := _HELM_SOURCE.match(line))]


def _is_configuration(data: dict[str, Any]) -> bool:
    """Whether it is the file of a program that has apiVersion and kind as objects have, such as a kubeconfig."""
    version, kind = str(data.get("apiVersion") or ""), str(data.get("kind") or "")
    return "metadata" not in data and bool(version and kind) and not object_types.class_of(version, kind)


def _is_object(report: Report, root: tree.Node, data: Any) -> bool:
    """Whether it has what every object has. Else it is reported, and cannot be judged."""
    if not isinstance(data, dict):
        report.add(REFUSED, root, f"an object is needed, not {structure.describe_value(root)}")
        return False
    absent = [name for name in ("apiVersion", "kind") if not isinstance(data.get(name), str)]
    meta = data.get("metadata")
    if not isinstance(meta, dict) or not (meta.get("name") or meta.get("generateName")):
        absent.append("metadata.name")
    if absent:
        report.add(REFUSED, root, f"{', '.join(absent)} missing", remedy=f"write {', '.join(absent)}")
    return not absent


def _check(report: Report, manifest: Manifest) -> bool:
    """Reports what the API server would refuse; gives whether the object can be judged by the rules."""
    version, kind = str(manifest.data["apiVersion"]), manifest.kind
    class_name = object_types.class_of(version, kind)
    if not class_name and "." in manifest.group and manifest.group not in GROUPS:
        return True  # a custom resource
    if kind == "PodSecurityPolicy":
        remedy = "remove it, and label the namespace for Pod Security Admission"
        report.add(REMOVED, manifest.root.get("kind"), f"no current Kubernetes serves {kind}", remedy=remedy)
    if kind in SERVED and (not class_name or manifest.group != SERVED[kind].rpartition("/")[0]):
        message = f"no current Kubernetes serves {kind} as {version}"
        report.add(REMOVED, manifest.root.get("apiVersion"), message, remedy=f"write apiVersion: {SERVED[kind]}")
        class_name = object_types.class_of(SERVED[kind], kind) if kind in UNCHANGED else ""
    if not class_name or kind == "CustomResourceDefinition":
        return bool(class_name)
    structure.check(report, manifest.root, kinds.shape_of(class_name))
    kept = [_translated(finding, shared=manifest.shared) for finding in report.findings]
    report.findings[:] = [finding for finding in kept if finding is not None]
    absent = next((path for path in SPECIFIED.get(kind, ()) if not manifest.node(path)[1]), "")
    if absent and not any(finding.rule is REFUSED for finding in report.findings):
        report.add(REFUSED, manifest.node(absent)[0], f"{absent} is missing", remedy=f"write {absent}")
    return not any(finding.rule is REFUSED for finding in report.findings)


def _translated(finding: Finding, *, shared: bool) -> Finding | None:
    """A finding of the structural rules under the ids of this linter. Fields without a value are usual in what Helm
    writes, and mean the same as none."""
    if finding.rule is structure.EMPTY:
        return None
    if finding.rule in RULES:
        return finding
    rule = UNKNOWN if finding.rule is structure.UNKNOWN else REFUSED
    # What an alias stands for is edited at its anchor, which others may use as well.
    return replace(finding, rule=rule, severity=rule.severity, edits=() if shared else finding.edits)


def _without_nulls(value: Any) -> Any:
    """The API server takes a null for an absent field."""
    if isinstance(value, dict):
        return {key: _without_nulls(below) for key, below in value.items() if below is not None}
    if isinstance(value, list):
        return [_without_nulls(below) for below in value if below is not None]
    return value

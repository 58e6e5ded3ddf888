"""Rules for scripts that run kubectl: their permissions, and their cleanup of volume snapshots."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.for_systems import mistakes

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.lint.containers.pods import Container, Pod, Script
    from pytest_k8sha.models.scripts.shell import Command

CLEANUP = Rule(
    "LNT-013",
    "warning",
    "A cleanup of snapshots that deletes too much, or frees nothing",
    "It deletes the snapshots of other volumes, or the snapshots stay in the storage system. The rule finds a cleanup "
    "of all VolumeSnapshots of a namespace, and one whose class retains them.",
    "select the snapshots by label, and use a class with deletionPolicy: Delete",
)

RBAC = "rbac.authorization.k8s.io"
_VERBS = {
    "get": "get",
    "wait": "watch",
    "delete": "delete",
    "patch": "patch",
    "label": "patch",
    "annotate": "patch",
}
"""A verb that each subcommand needs."""
_WITH_VALUE = frozenset(
    {"-n", "--namespace", "-l", "--selector", "-o", "--output", "--for", "--timeout", "--sort-by"}
)
"""The options of kubectl whose value is the next argument."""
_NOT_FILTERS = frozenset({"head", "tail", "sort", "tac", "cut"})
"""Programs in a pipeline that cannot choose snapshots by their name or their volume."""
_SNAPSHOTS = re.compile(r"(?i)volumesnapshots?(?:[./].*)?|vs")


def granted_rules(pod: Pod) -> list[Object] | None:
    """Returns the rules that the manifests bind to a pod's service account; None if they may not show all of them."""
    scope = pod.scope
    account = pod.spec.get("serviceAccountName") or pod.spec.get("serviceAccount") or "default"
    if account != "default" and account not in scope.by_name("", "ServiceAccount", pod.namespace):
        return None

    rules: list[Object] = []
    for binding in (
        *scope.objects(RBAC, "RoleBinding"),
        *scope.objects(RBAC, "ClusterRoleBinding"),
    ):
        names = [subject["name"] for subject in binding.get("subjects") or []]
        if any(
            name == account or name.startswith(("system:serviceaccount", "system:authenticated"))
            for name in names
        ):
            kind = binding["roleRef"]["kind"]
            namespace = binding["metadata"].get("namespace", "") if kind == "Role" else ""
            role = scope.by_name(RBAC, kind, namespace).get(binding["roleRef"]["name"])
            if role is None or "aggregationRule" in role:
                return None
            rules += role.get("rules") or []
    return rules


def allows(rules: list[Object], verb: str, resource: str) -> bool:
    """Whether any rule may allow a verb on a resource, in any API group and namespace."""
    return any(
        {verb, "*"} & {*rule["verbs"]} and {resource, "*"} & {*rule.get("resources", ())}
        for rule in rules
    )


def _operands(command: Command) -> list[str]:
    """Returns the arguments of a call that are neither options nor their values, such as ``get pods web``."""
    pairs = zip(command.argv, command.argv[1:], strict=False)
    return [
        argument
        for previous, argument in pairs
        if not argument.startswith("-") and previous not in _WITH_VALUE
    ]


@lint_rule(mistakes.FORBIDDEN, images=ALL_IMAGES)
def permissions(container: Container) -> Iterator[Finding]:
    """Reports the calls of kubectl that the pod's service account may not make.

    Only resources that a bound role names are judged, since other manifests may grant the rest.
    """
    calls = [
        (script, command) for script in container.scripts for command in script.runs("kubectl")
    ]
    if not calls:
        return
    if re.search(r"(?i)kubeconfig|--context|--token|\.kube\b", container.text):
        return  # it may use other credentials

    rules = granted_rules(container.pod) or []
    resources = {resource for rule in rules for resource in rule.get("resources", ())}
    reported = set[tuple[str, str]]()
    for script, command in calls:
        subcommand, verb, resource = _request_of(command, resources)
        if (
            not verb
            or not resource
            or (verb, resource) in reported
            or allows(rules, verb, resource)
        ):
            continue

        reported.add((verb, resource))
        lack = f"the verb {verb} on {resource}, which the roles of its service account do not have"
        message = f"kubectl {subcommand} needs {lack}"
        falls_back_to_list = verb == "watch" and allows(rules, "list", resource)
        if falls_back_to_list:
            message = f"{message}; it logs errors, and notices a change only when it retries"

        yield mistakes.FORBIDDEN.failed(
            f"missing-permission:{verb},{resource}",
            script.at(command),
            message,
            f"add {verb} to the verbs of the rule for {resource}",
            "note" if falls_back_to_list else None,
        )


def _request_of(command: Command, resources: set[str]) -> tuple[str, str, str]:
    """Returns the subcommand of a call of kubectl, the verb that it needs, and which of the ``resources`` it is about.
    What is not known is empty."""
    subcommand, target, *names = [*_operands(command), "", ""]

    verb = _VERBS.get(subcommand, "")
    names_an_object = "/" in target or any(names)
    if subcommand == "get" and not names_an_object:
        verb = "list"

    kind = re.split(r"[./]", target.lower())[0]
    for plural in (kind, f"{kind}s", f"{kind}es"):
        if plural in resources:
            return subcommand, verb, plural
    return subcommand, verb, ""


@lint_rule(CLEANUP, images=ALL_IMAGES)
def snapshot_cleanup(container: Container) -> Iterator[Finding]:
    """Reports a script that deletes all VolumeSnapshots of its namespace, or whose deletions free no storage."""
    for script in container.scripts:
        for command in script.runs("kubectl"):
            subcommand, target, *names = [*_operands(command), "", ""]
            if not _SNAPSHOTS.fullmatch(target):
                continue

            pipeline = command.pipeline
            prunes = (
                subcommand == "get"
                and pipeline[-1].program == "xargs"
                and "delete" in pipeline[-1].argv
            )
            filters = {step.program for step in pipeline[1:-1]} - _NOT_FILTERS
            has_selector = command.option("-l", "--selector", "--field-selector")
            has_jsonpath_filter = "?(" in " ".join(command.argv)
            is_selective = has_selector or has_jsonpath_filter
            if prunes and not (filters or is_selective or any(names)):
                message = "the cleanup lists all VolumeSnapshots of the namespace, so it also deletes those of other "
                message += "volumes and those taken by hand"
                remedy = "give the snapshots of this job a label, and select it with -l"
                yield CLEANUP.failed("prunes-all-snapshots", script.at(command), message, remedy)
            if prunes or subcommand == "delete":
                yield from _retained(container, script, command)


def _retained(container: Container, script: Script, command: Command) -> Iterator[Finding]:
    """Reports a cleanup of snapshots whose class has ``deletionPolicy: Retain``, unless it handles their contents."""
    names = re.findall(r"volumeSnapshotClassName: *[\"']?([\w.-]+)", script.text)
    for snapshot_class in container.pod.scope.objects(
        "snapshot.storage.k8s.io", "VolumeSnapshotClass"
    ):
        name = snapshot_class["metadata"]["name"]
        retains = snapshot_class.get("deletionPolicy") == "Retain"
        if name in names and retains and "volumesnapshotcontent" not in script.text.lower():
            message = f"the cleanup frees no storage, because VolumeSnapshotClass {name} has deletionPolicy: Retain"
            remedy = "use a class with deletionPolicy: Delete, or expire the snapshots in the storage system"
            yield CLEANUP.failed("snapshots-retained", script.at(command), message, remedy)

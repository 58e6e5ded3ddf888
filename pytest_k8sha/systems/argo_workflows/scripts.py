"""Finds the mistakes of workflows that repair or verify a service with shell scripts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, Rule
from pytest_k8sha.rules.lint.containers import kubectl, shell
from pytest_k8sha.rules.lint.containers.backups import may_be_on
from pytest_k8sha.rules.lint.containers.pods import Script, script_of
from pytest_k8sha.systems.argo_workflows import definitions

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.rules.lint.engine.finding import Severity

CANNOT_FAIL = Rule(
    "LNT-101",
    "error",
    "A workflow step that succeeds although its command failed",
    "The workflow reports a recovery while the service is still down.",
    "start the script with set -e",
)
INEFFECTIVE = Rule(
    "LNT-102",
    "warning",
    "A response workflow that may not act, notify or end",
    "The mistake shows during an incident.",
    "follow the finding",
)
_CHANGES = frozenset({"apply", "delete", "drain", "patch", "rollout", "scale"})


def script_mistakes(obj: Object, scope: Scope) -> Iterator[Finding]:
    _, at = definitions.spec_of(obj)
    changes = False
    empty_checks = list[tuple[str, FieldPath]]()
    for template, location in definitions.templates(obj):
        script = _script(template, location)
        if script is None:
            continue

        yield from _ignored_failures(script, template["name"])
        if re.search(r"notif|alert|(^|-)page(-|$)", template["name"]) and _only_prints(script):
            message = f"template {template['name']} only prints text, and sends no notification"
            yield INEFFECTIVE.failed(
                "sends-nothing", script.location, message, "send a request with curl --fail"
            )
        elif re.match(r"detect|verif|validat|check", template["name"]) and _only_prints(script):
            empty_checks.append((template["name"], script.location))

        calls = [call for call in script.runs("kubectl") if "version" not in call.argv]
        if calls and not re.search(r"(?i)kubeconfig|--context|--token", str(template)):
            changes |= any(_CHANGES & {*call.argv} for call in calls)
            yield from _access(script, template, scope)

    if not changes:
        return

    for name, location in empty_checks:
        message = (
            f"template {name} only prints text, so it succeeds whatever the state of the service is"
        )
        yield INEFFECTIVE.failed(
            "checks-nothing", location, message, "request the service with curl --fail"
        )

    if not definitions.always_has(obj, scope, lambda spec: spec.get("onExit") or spec.get("hooks")):
        message = "it changes workloads and has no exit handler, so no notification is sent when a step fails"
        yield INEFFECTIVE.failed(
            "no-exit-handler", at, message, "add onExit with a notification", "note"
        )

    if not definitions.always_has(
        obj, scope, lambda spec: re.search("activeDeadline|'timeout'", str(spec))
    ):
        message = "it changes workloads and has no deadline, so a step whose pod cannot start waits forever"
        yield INEFFECTIVE.failed(
            "no-deadline", at, message, "set activeDeadlineSeconds below the RTO", "note"
        )

    if obj["kind"] == "Workflow" and "generateName" not in obj["metadata"]:
        message = "it runs as soon as it is applied, and its fixed name keeps it from running again"
        remedy = "make it a WorkflowTemplate, and submit that for each incident"
        yield INEFFECTIVE.failed("runs-once", FieldPath(obj, ("kind",)), message, remedy)


def _script(template: Object, at: FieldPath) -> Script | None:
    source = template.get("script")
    if source:
        program, *options = source.get("command") or [""]
        name = program.rpartition("/")[2]
        if name not in shell.SHELLS or not (text := source.get("source")):
            return None
        return Script(
            "script", at / "script" / "source", shell.parse(text) or (), name, options, text
        )

    container = template.get("container") or {}
    pairs = [
        (str(v), at / "container" / k / i)
        for k in ("command", "args")
        for i, v in enumerate(container.get(k) or [])
    ]
    if not pairs:
        return None

    return script_of([text for text, _ in pairs], [location for _, location in pairs], "command")


def _only_prints(script: Script) -> bool:
    shells = {command.shell for command in script.commands}
    commands = [
        command
        for command in script.commands
        if command.program not in {"", "set"} and command not in shells
    ]
    return bool(commands) and all(
        c.program in {"echo", "printf"} and not c.writer.output for c in commands
    )


def _ignored_failures(script: Script, name: str) -> Iterator[Finding]:
    """Without ``set -e``, the exit code of a script is that of its last command."""
    last = next((command for command in reversed(script.commands) if command.arguments), None)
    if not last or last.program not in {"echo", "printf"}:
        return

    is_conditional = last.before in {"&&", "||"} or any(
        keyword != "{" for keyword, _ in last.blocks
    )
    sets_exit_code = "$?" in script.text or script.runs("exit", "return", "trap")
    if (
        is_conditional
        or may_be_on(script, last, "e", "errexit")
        or script.is_open
        or sets_exit_code
    ):
        return

    for command in script.runs("kubectl", "curl"):
        arguments = set(command.argv)
        verifies = command.program == "kubectl" and arguments & {"wait", "status"}
        matters = (
            arguments & _CHANGES
            if command.program == "kubectl"
            else command.has_flag("f", "--fail")
        )
        is_tested = (
            command.keyword or command.operator != ";" or any(k == "$(" for k, _ in command.blocks)
        )
        is_tested = is_tested or bool(
            command.end and (command.end.keyword or command.end.operator != ";")
        )
        if (
            not is_tested
            and (verifies or matters)
            and not may_be_on(script, command, "e", "errexit")
        ):
            message = f"template {name} succeeds even if {command.program} fails, because its script ends with echo"
            severity: Severity = "error" if verifies else "warning"
            yield CANNOT_FAIL.failed(
                "ignored-failure", script.at(command), message, CANNOT_FAIL.remedy, severity
            )
            return


def _access(script: Script, template: Object, scope: Scope) -> Iterator[Finding]:
    calls = script.runs("kubectl")
    obj = script.location.obj
    at = script.at(calls[0])
    namespace = obj["metadata"].get("namespace", "")
    bindings = (
        *scope.objects(kubectl.RBAC, "RoleBinding"),
        *scope.objects(kubectl.RBAC, "ClusterRoleBinding"),
    )
    is_bound = any(
        subject["name"] == "default"
        for binding in bindings
        for subject in binding.get("subjects") or []
    )
    has_account = definitions.always_has(obj, scope, lambda spec: spec.get("serviceAccountName"))
    if not (template.get("serviceAccountName") or has_account or is_bound):
        yield INEFFECTIVE.failed(
            "default-service-account",
            at,
            f"template {template['name']} runs kubectl without serviceAccountName; unless the controller sets one, "
            "it uses the service account default, which has no permissions",
            "set serviceAccountName, and bind a Role with the verbs that the script needs and with create and patch "
            "on workflowtaskresults",
        )

    targeted = [
        call for call in calls if "parameters." in " ".join(call.argv) and _CHANGES & {*call.argv}
    ]
    unqualified = [call for call in targeted if not call.option("-n", "--namespace", "-f")]
    if unqualified:
        message = f"kubectl has no --namespace, so it finds its target only in the workflow's own namespace {namespace}"
        remedy = "pass the namespace of the service as a parameter"
        at = script.at(unqualified[0])
        may_be_intended = namespace == "default" or any(
            pod.namespace == namespace for pod in scope.pods
        )
        yield INEFFECTIVE.failed(
            "workflow-namespace", at, message, remedy, "note" if may_be_intended else None
        )

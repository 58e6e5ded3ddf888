"""Finds the mistakes of workflows that repair or verify a service with shell scripts."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.extension import FieldPath, Rule
from pytest_k8sha.lint.containers import kubectl
from pytest_k8sha.lint.containers.backups import may_be_on
from pytest_k8sha.lint.containers.pods import Script, script_of
from pytest_k8sha.models.scripts import shell
from pytest_k8sha.systems.argo_workflows import definitions

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.lint.engine.finding import Severity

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
    """Checks the shell script of each template.

    A workflow that changes workloads with kubectl must also verify the result, and have an exit
    handler and a deadline.
    """
    _, at = definitions.spec_of(obj)
    changes = False
    checks_that_only_print = list[tuple[str, FieldPath]]()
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
            checks_that_only_print.append((template["name"], script.location))

        calls = [call for call in script.runs("kubectl") if "version" not in call.argv]
        # With credentials of its own, kubectl does not use the workflow's service account.
        if calls and not re.search(r"(?i)kubeconfig|--context|--token", str(template)):
            changes |= any(_CHANGES & {*call.argv} for call in calls)
            yield from _access_mistakes(script, template, scope)

    if not changes:
        return

    for name, location in checks_that_only_print:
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
    """Returns the shell script that a template runs; None if it runs none."""
    source = template.get("script")
    if source:
        program, *options = source.get("command") or [""]
        name = program.rpartition("/")[2]
        text = source.get("source")
        if name not in shell.SHELLS or not text:
            return None

        commands = shell.parse(text) or ()
        return Script("script", at / "script" / "source", commands, name, options, text)

    container = template.get("container") or {}
    words = []
    locations = []
    for field in ("command", "args"):
        for index, word in enumerate(container.get(field) or []):
            words.append(str(word))
            locations.append(at / "container" / field / index)

    return script_of(words, locations, "command") if words else None


def _only_prints(script: Script) -> bool:
    """Returns whether a script runs nothing but ``echo`` and ``printf``, without a redirection."""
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
    """Finds the first call of kubectl or curl whose failure does not fail the template ``name``."""
    if not _always_succeeds(script):
        return

    for command in script.runs("kubectl", "curl"):
        arguments = set(command.argv)
        if command.program == "kubectl":
            verifies = bool(arguments & {"wait", "status"})
            matters = verifies or bool(arguments & _CHANGES)
        else:
            verifies = False
            matters = command.has_flag("f", "--fail")

        if matters and not _is_tested(command) and not may_be_on(script, command, "e", "errexit"):
            message = f"template {name} succeeds even if {command.program} fails, because its script ends with echo"
            severity: Severity = "error" if verifies else "warning"
            at = script.at(command)
            yield CANNOT_FAIL.failed("ignored-failure", at, message, CANNOT_FAIL.remedy, severity)
            return


def _always_succeeds(script: Script) -> bool:
    """Returns whether a script ends by printing. Without ``set -e``, its exit code is that of its last command."""
    commands = [command for command in script.commands if command.arguments]
    if not commands or commands[-1].program not in {"echo", "printf"}:
        return False

    last = commands[-1]
    is_in_block = any(keyword != "{" for keyword, _ in last.blocks)
    if last.before in {"&&", "||"} or is_in_block:  # it may not run
        return False
    if "$?" in script.text or script.runs("exit", "return", "trap"):  # it may set the exit code
        return False
    return not may_be_on(script, last, "e", "errexit") and not script.is_open


def _is_tested(command: shell.Command) -> bool:
    """Returns whether the script may use the result of a command, as in ``if``, ``||`` or ``$(...)``."""
    if command.keyword or command.operator != ";":
        return True
    if any(keyword == "$(" for keyword, _ in command.blocks):
        return True

    end = command.end
    return bool(end and (end.keyword or end.operator != ";"))


def _access_mistakes(script: Script, template: Object, scope: Scope) -> Iterator[Finding]:
    """Finds calls of kubectl that have no permissions, or that look in the wrong namespace."""
    calls = script.runs("kubectl")
    obj = script.location.obj
    is_bound = _default_account_is_bound(scope)
    has_account = definitions.always_has(obj, scope, lambda spec: spec.get("serviceAccountName"))
    if not (template.get("serviceAccountName") or has_account or is_bound):
        yield INEFFECTIVE.failed(
            "default-service-account",
            script.at(calls[0]),
            f"template {template['name']} runs kubectl without serviceAccountName; unless the controller sets one, "
            "it uses the service account default, which has no permissions",
            "set serviceAccountName, and bind a Role with the verbs that the script needs and with create and patch "
            "on workflowtaskresults",
        )

    unqualified = [call for call in calls if _changes_target_without_namespace(call)]
    if unqualified:
        namespace = obj["metadata"].get("namespace", "")
        message = f"kubectl has no --namespace, so it finds its target only in the workflow's own namespace {namespace}"
        remedy = "pass the namespace of the service as a parameter"
        may_be_intended = namespace == "default" or any(
            pod.namespace == namespace for pod in scope.pods
        )
        severity: Severity | None = "note" if may_be_intended else None
        at = script.at(unqualified[0])
        yield INEFFECTIVE.failed("workflow-namespace", at, message, remedy, severity)


def _changes_target_without_namespace(call: shell.Command) -> bool:
    """Returns whether kubectl changes an object that a parameter names, and is not given its namespace."""
    if "parameters." not in " ".join(call.argv) or _CHANGES.isdisjoint(call.argv):
        return False
    return not call.option("-n", "--namespace", "-f")


def _default_account_is_bound(scope: Scope) -> bool:
    bindings = [
        *scope.objects(kubectl.RBAC, "RoleBinding"),
        *scope.objects(kubectl.RBAC, "ClusterRoleBinding"),
    ]
    for binding in bindings:
        if any(subject["name"] == "default" for subject in binding.get("subjects") or []):
            return True
    return False

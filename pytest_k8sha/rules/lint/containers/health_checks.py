"""Rules for scripts that check the health of clusters and report the result."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.rules.lint.engine.finding import Rule
from pytest_k8sha.rules.lint.mistakes import NOT_EXPANDED
from pytest_k8sha.rules.lint.system_rules import image_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Container, Script
    from pytest_k8sha.rules.lint.containers.shell import Command

BLIND_CHECK = Rule(
    "LNT-025",
    "error",
    "A health check script that cannot report a failure",
    "The Job completes and no alert is sent, whatever the state of the clusters.",
    "make the script exit with an error when a check fails",
)

_NUMERIC = frozenset({"-eq", "-ne", "-gt", "-ge", "-lt", "-le"})
_API_HEALTH = re.compile(r":6443/(?:healthz|livez|readyz)$")
_PLAIN_MATCH = re.compile(r"-[qsiFEe]+|--(quiet|silent|ignore-case|fixed-strings)")
_PRINTS = frozenset({"echo", "printf", "true", ":"})


@lint_rule(NOT_EXPANDED, images=ALL_IMAGES)
def escaped_variables(container: Container) -> Iterator[Finding]:
    """``\\$NAME`` is left over from a here-document that once wrote the manifest. A script that passes text to another
    shell needs such escapes."""
    for script in container.scripts:
        if "<<" in script.text or script.is_open or script.runs("ssh", "su", "envsubst"):
            continue

        for command in script.commands:
            is_loop = command.program == "for"
            operands = (
                command.argv[3:4]
                if is_loop
                else command.condition
                if _NUMERIC & {*command.condition}
                else []
            )
            for text in command.escaped:
                if text in operands and (match := re.match(r"\$\{?([?\w]+)", text)):
                    effect = "the loop runs once, on" if is_loop else "the test fails on"
                    message = f"a backslash keeps the shell from expanding ${match[1]}, so {effect} that text"
                    remedy = "remove the backslash before each $ of the script"
                    yield NOT_EXPANDED.failed(
                        f"escaped-variable:{match[1]}", script.at(command), message, remedy
                    )


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def lost_statuses(container: Container) -> Iterator[Finding]:
    """``$?`` is tested after a command that always succeeds."""
    for script in container.scripts:
        for index, command in enumerate(script.commands):
            if (
                {"$?", "${?}"} & {*command.condition}
                and command.before == ";"
                and command.keyword != "elif"
            ):
                previous = next(
                    (c for c in reversed(script.commands[:index]) if c.arguments or c.assignments),
                    None,
                )
                closing = script.commands[index - 1]
                if (
                    previous
                    and closing.blocks == command.blocks
                    and _hides_failure(previous, closing)
                ):
                    message = f"$? is always 0 here, because the last command ends in || {previous.program}"
                    remedy = "set a variable when a check fails, as in || failed=1, and test that variable"
                    yield BLIND_CHECK.failed(
                        "status-always-zero", script.at(command), message, remedy
                    )


def _hides_failure(last: Command, closing: Command) -> bool:
    """``closing`` is ``last`` itself, or the end of the block around it. A conditional block may skip ``last``."""
    in_branch = any(keyword != "do" for keyword, _ in last.blocks[len(closing.blocks) :])
    return last.before == "||" and last.program in _PRINTS and not last.output and not in_branch


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def misleading_requests(container: Container) -> Iterator[Finding]:
    for script in container.scripts:
        for command in script.runs("curl"):
            yield from _matches_any_body(script, command)
            if any(
                re.search(r"(?:alertmanager[^/]*|:9093)/api/v1/alerts$", argument)
                for argument in command.argv
            ):
                message = "it sends alerts to /api/v1/alerts, which Alertmanager 0.27 and later answer with 410"
                remedy = (
                    "post to /api/v2/alerts, and add -f so that curl fails if the alert is refused"
                )
                yield BLIND_CHECK.failed(
                    "alertmanager-api-v1", script.at(command), message, remedy, "warning"
                )


def _matches_any_body(script: Script, curl: Command) -> Iterator[Finding]:
    """An unhealthy API server lists each of its checks, and most lines of that list end in ``ok``."""
    grep = curl.pipeline[-1]
    fails = curl.has_flag("f", "--fail", "--fail-with-body")
    is_loose = grep.program == "grep" and [
        a for a in grep.argv[1:] if not _PLAIN_MATCH.fullmatch(a)
    ] == ["ok"]
    if (
        is_loose
        and not fails
        and len(curl.pipeline) == 2
        and any(map(_API_HEALTH.search, curl.argv))
    ):
        message = "grep finds ok in the response of an unhealthy API server too, which lists the checks that pass"
        remedy = "use curl -f, which fails unless the status is a success, and remove the grep"
        yield BLIND_CHECK.failed("matches-unhealthy-response", script.at(curl), message, remedy)


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def missing_contexts(container: Container) -> Iterator[Finding]:
    """A well-known image has no kubeconfig, and the service account's credentials have no context."""
    if image_of(container) is None or container.mounts or container.may_define("KUBECONFIG"):
        return

    for script in container.scripts:
        if script.is_open or re.search(
            r"(?i)kubeconfig|\.kube\b|config +set|get-credentials", script.text
        ):
            continue

        command = next(
            (command for command in script.runs("kubectl") if command.option("--context")), None
        )
        if command:
            message = "kubectl is given --context, but the container has no kubeconfig"
            remedy = "mount a Secret with a kubeconfig that has the contexts, and set KUBECONFIG to its path"
            yield BLIND_CHECK.failed("no-kubeconfig", script.at(command), message, remedy)

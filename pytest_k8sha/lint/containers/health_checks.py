"""Rules for scripts that check the health of clusters and report the result.

The rules read each script as a flat list of simple commands. `shell` describes that model, with an example.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.for_systems.mistakes import NOT_EXPANDED
from pytest_k8sha.lint.for_systems.system_rules import image_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.containers.pods import Container, Script
    from pytest_k8sha.models.scripts.shell import Command

BLIND_CHECK = Rule(
    "LNT-025",
    "error",
    "A health check script that cannot report a failure",
    "The Job completes and no alert is sent, whatever the state of the clusters.",
    "make the script exit with an error when a check fails",
)

_NUMERIC_COMPARISONS = frozenset({"-eq", "-ne", "-gt", "-ge", "-lt", "-le"})
_EXIT_STATUS = frozenset({"$?", "${?}"})
_ALWAYS_SUCCEED = frozenset({"echo", "printf", "true", ":"})
_VARIABLE_NAME = re.compile(r"\$\{?([?\w]+)")
_API_HEALTH = re.compile(r":6443/(?:healthz|livez|readyz)$")
_ALERTMANAGER_V1 = re.compile(r"(?:alertmanager[^/]*|:9093)/api/v1/alerts$")
_GREP_OPTION = re.compile(r"-[qsiFEe]+|--(quiet|silent|ignore-case|fixed-strings)")
"""The options with which grep still succeeds if any part of any line matches."""
_SETS_UP_KUBECONFIG = re.compile(r"(?i)kubeconfig|\.kube\b|config +set|get-credentials")


@lint_rule(NOT_EXPANDED, images=ALL_IMAGES)
def escaped_variables(container: Container) -> Iterator[Finding]:
    """Reports an escaped variable where the script needs its value, as in ``for c in \\$CLUSTERS``.

    The backslash is left over from a here-document that once wrote the manifest.
    """
    for script in container.scripts:
        if _may_pass_text_to_a_shell(script):
            continue  # it needs such escapes

        for command in script.commands:
            yield from _escaped_operands(script, command)


def _may_pass_text_to_a_shell(script: Script) -> bool:
    has_here_document = "<<" in script.text
    return has_here_document or script.is_open or bool(script.runs("ssh", "su", "envsubst"))


def _escaped_operands(script: Script, command: Command) -> Iterator[Finding]:
    """Reports the escaped variables that a loop runs over, or that a test compares as numbers."""
    if command.program == "for":
        operands = command.argv[3:4]  # the first word of `for NAME in WORD…`
        effect = "the loop runs once, on that text"
    elif _NUMERIC_COMPARISONS.intersection(command.condition):
        operands = command.condition
        effect = "the test fails on that text"
    else:
        return

    for argument in command.escaped:
        variable = _VARIABLE_NAME.match(argument)
        if variable and argument in operands:
            name = variable[1]
            message = f"a backslash keeps the shell from expanding ${name}, so {effect}"
            remedy = "remove the backslash before each $ of the script"
            yield NOT_EXPANDED.failed(
                f"escaped-variable:{name}", script.at(command), message, remedy
            )


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def lost_statuses(container: Container) -> Iterator[Finding]:
    """Reports a test of ``$?`` after a command that always succeeds::

    curl -f "$URL" || echo failed
    if [ $? -ne 0 ]; then alert; fi
    """
    for script in container.scripts:
        for index, command in enumerate(script.commands):
            if not _tests_status_of_previous_statement(command):
                continue

            source = _source_of_status(script, index)
            if source and _is_fallback_that_succeeds(source):
                message = (
                    f"$? is always 0 here, because the last command ends in || {source.program}"
                )
                remedy = (
                    "set a variable when a check fails, as in || failed=1, and test that variable"
                )
                yield BLIND_CHECK.failed("status-always-zero", script.at(command), message, remedy)


def _tests_status_of_previous_statement(command: Command) -> bool:
    # After && or ||, and in an elif, $? is the status of an earlier part of the same statement.
    starts_statement = command.before == ";" and command.keyword != "elif"
    return starts_statement and not _EXIT_STATUS.isdisjoint(command.condition)


def _source_of_status(script: Script, index: int) -> Command | None:
    """Returns the command that sets ``$?`` for the command at an index. None if that depends on a condition."""
    earlier = reversed(script.commands[:index])
    source = next((command for command in earlier if not command.is_end_of_block), None)
    if source is None:
        return None

    # This is the source itself, or the end of the blocks around it, such as `done`.
    preceding = script.commands[index - 1]
    if preceding.blocks != script.commands[index].blocks:
        return None

    # A loop has the status of the last command of its body. Any other block may be skipped.
    closed_blocks = source.blocks[len(preceding.blocks) :]
    if any(keyword != "do" for keyword, _ in closed_blocks):
        return None
    return source


def _is_fallback_that_succeeds(command: Command) -> bool:
    # With a redirection to a file, even echo can fail.
    return command.before == "||" and command.program in _ALWAYS_SUCCEED and not command.output


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def misleading_requests(container: Container) -> Iterator[Finding]:
    """Reports calls of curl that seem to succeed although the check or the alert has failed."""
    for script in container.scripts:
        for curl in script.runs("curl"):
            at = script.at(curl)
            if _accepts_unhealthy_api_server(curl):
                message = (
                    "grep finds ok in the response of an unhealthy API server too, "
                    "which lists the checks that pass"
                )
                remedy = (
                    "use curl -f, which fails unless the status is a success, and remove the grep"
                )
                yield BLIND_CHECK.failed("matches-unhealthy-response", at, message, remedy)

            if any(_ALERTMANAGER_V1.search(argument) for argument in curl.argv):
                message = "it sends alerts to /api/v1/alerts, which Alertmanager 0.27 and later answer with 410"
                remedy = (
                    "post to /api/v2/alerts, and add -f so that curl fails if the alert is refused"
                )
                yield BLIND_CHECK.failed("alertmanager-api-v1", at, message, remedy, "warning")


def _accepts_unhealthy_api_server(curl: Command) -> bool:
    """Whether a command is ``curl …/healthz | grep ok``. An unhealthy API server lists each of its checks, and most
    lines of that list end in ``ok``."""
    if not any(_API_HEALTH.search(argument) for argument in curl.argv):
        return False
    if curl.has_flag("f", "--fail", "--fail-with-body"):
        return False

    pipeline = curl.pipeline
    if len(pipeline) != 2 or pipeline[1].program != "grep":
        return False

    patterns = [word for word in pipeline[1].argv[1:] if not _GREP_OPTION.fullmatch(word)]
    return patterns == ["ok"]


@lint_rule(BLIND_CHECK, images=ALL_IMAGES)
def missing_contexts(container: Container) -> Iterator[Finding]:
    """Reports ``kubectl --context`` in a container without a kubeconfig.

    A well-known image has none, and the service account's credentials have no context.
    """
    if image_of(container) is None or container.mounts or container.may_define("KUBECONFIG"):
        return

    for script in container.scripts:
        if script.is_open or _SETS_UP_KUBECONFIG.search(script.text):
            continue

        with_context = [call for call in script.runs("kubectl") if call.option("--context")]
        if with_context:
            message = "kubectl is given --context, but the container has no kubeconfig"
            remedy = "mount a Secret with a kubeconfig that has the contexts, and set KUBECONFIG to its path"
            yield BLIND_CHECK.failed("no-kubeconfig", script.at(with_context[0]), message, remedy)

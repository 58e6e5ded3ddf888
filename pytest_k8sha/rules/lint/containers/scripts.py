"""Rules for the commands, probes and hooks of any container: missing programs, variables, traces and loops."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint import mistakes
from pytest_k8sha.rules.lint.containers.pods import PROBES, REFERENCE, TEMPLATES, Container, Script
from pytest_k8sha.rules.lint.containers.shell import SHELLS
from pytest_k8sha.rules.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.rules.lint.engine.finding import FieldPath, Rule
from pytest_k8sha.rules.lint.relations.paths import Field, find
from pytest_k8sha.rules.lint.system_rules import catalogue, image_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.shell import Command
    from pytest_k8sha.rules.lint.manifest_set import ManifestSet

MISSING_PROGRAM = Rule(
    "LNT-006",
    "error",
    "A program that the image does not contain",
    "The script fails, or the probe never passes.",
    "use an image that contains the program",
)
UNDEFINED = Rule(
    "LNT-008",
    "warning",
    "A script that uses a variable that nothing defines",
    "The shell replaces it with an empty string.",
    "add the variable to the container's env",
)
LOGGED_SECRET = Rule(
    "LNT-009",
    "warning",
    "A script that writes a password to its log",
    "With set -x, the shell prints each command after it has expanded the variables.",
    "remove -x",
)

_INSTALLS = re.compile(
    r"\b(?:apt(?:-get)?|apk|yum|(?:micro)?dnf|pip3?|dpkg|rpm|chmod|install|ln)\s|\balias \S+=|\bPATH="
    r"|\b(?:cp|mv|tar|unzip)\s.{0,200}(?:/s?bin|/usr/local)\b"
)
"""Any sign that a container gets further programs."""
_SYSTEM_PATH = re.compile(r"(?:(?:/usr(?:/local)?)?/s?bin/)?[^/]+")
_PROVIDED = re.compile(
    r"HOME|HOSTNAME|HOSTTYPE|PATH|(?:OLD)?PWD|IFS|S?RANDOM|SECONDS|LINENO|E?UID|PPID|USER|SHELL|SHLVL|TERM|TMPDIR|TZ|LANG"
    # The shell and the image.
    r"|OPTARG|OPTIND|OSTYPE|REPLY|PIPESTATUS|FUNCNAME|EPOCH\w+|BASH\w*|GOSU_VERSION|_"
    # Kubernetes.
    r"|JOB_COMPLETION_INDEX|KUBERNETES_\w+|\w+_SERVICE_(?:HOST|PORT\w*)|\w+_PORT_\d+_\w+"
    r"|AWS_\w+|AZURE_\w+|GOOGLE_\w+|OTEL_\w+|(?i:(?:https?|no)_proxy)"  # common admission webhooks
)
_SECRET = re.compile(r"(?:PASSWORD|PASSWD|PASS|_PWD|SECRET|SECRET_(?:ACCESS_)?KEY|TOKEN)$")
_FOR_EQUAL_OPERANDS = dict.fromkeys(["=", "==", "-eq", "-ge", "-le"], True)
_FOR_EQUAL_OPERANDS |= dict.fromkeys(["!=", "-ne", "-gt", "-lt"], False)
_WITH_SCRIPTS = {*TEMPLATES, ("", "ConfigMap")}
_ASSIGNED = re.compile(
    r"^[ \t]*(?:export |local |for (?=\w+ in ))?(\w+)(?:=| in )(?!.*\$\{\1\b)", re.MULTILINE
)
_SHELL_VARIABLE = re.compile(r"(?<!\$)\$\{?([A-Za-z_]\w*)")


@lint_rule(UNDEFINED, files="the scripts that a Flux Kustomization with postBuild applies")
def replaced_variables(applied: ManifestSet, substituted: Collection[str]) -> Iterator[Finding]:
    scripts = (
        "{data,spec{,.template.spec,.jobTemplate.spec.template.spec}.{containers,initContainers}[]}"
    )
    opted_out = "metadata.{labels,annotations}['kustomize.toolkit.fluxcd.io/substitute'=disabled]"
    manifests = [
        m for m in applied.manifests if m.path in substituted and (m.group, m.kind) in _WITH_SCRIPTS
    ]
    for root in (Field(manifest.data, FieldPath(manifest.data)) for manifest in manifests):
        for holder in () if any(find(root, opted_out)) else find(root, scripts):
            files = [text for text in holder.value.values() if re.match(r"#!.*sh\b", str(text))]
            code = re.sub(
                r"(?m)^ *#.*",
                "",
                "\n".join([*files, *(f.value for f in find(holder, "{command,args}[]"))]),
            )
            names = sorted({*_ASSIGNED.findall(code)} & {*re.findall(r"(?<!\$)\$\{(\w+)\}", code)})
            if names:
                message = f"Flux's postBuild substitution empties the script's own variables: {', '.join(names)}"
                yield UNDEFINED.failed(
                    "replaced-by-flux", holder.at, message, f"write each like $${{{names[0]}}}"
                )


@lint_rule(MISSING_PROGRAM, images=ALL_IMAGES)
def missing_programs(container: Container) -> Iterator[Finding]:
    """A well-known image runs a program that it does not have. Silent if anything may add programs."""
    image = image_of(container)
    if image is None or not container.scripts or "PATH" in container.env:
        return
    if any(re.search(r"/s?bin(/|$)|^/usr(/local)?$", mount.path) for mount in container.mounts):
        return

    absent = dict.fromkeys(catalogue().programs.difference(image.programs), "") | dict(
        image.lacks(container)
    )
    setup = [script for script in container.scripts if script.role in {"command", "postStart"}]
    if any(
        script.is_open or _INSTALLS.search(script.text) or _runs_file(script) for script in setup
    ):
        return

    for script in container.scripts:
        uses: dict[str, tuple[FieldPath, bool]] = {}
        if script.shell in absent and not script.is_file:
            uses[script.shell] = script.location, True
        else:
            for command in script.commands:
                if (
                    command.program in absent
                    and command.program not in uses
                    and not _is_optional(script, command)
                ):
                    certain = all(keyword in {"{", "$(", "do"} for keyword, _ in command.blocks)
                    uses[command.program] = (
                        script.at(command),
                        certain and command.keyword != "elif",
                    )

        for program, (at, certain) in uses.items():
            message = f"its {script.role} runs {program}, which the image {container.image} does not contain"
            remedy = f"run this step in a container whose image has {program}, or build an image that has it"
            code = f"missing-program:{program}"
            remedy = f"use {absent[program]}" if absent[program] else remedy
            yield MISSING_PROGRAM.failed(code, at, message, remedy, None if certain else "warning")


def _runs_file(script: Script) -> bool:
    """Whether a script runs another that the linter does not have."""
    programs = (
        program for program in script.programs_without_shells if "entrypoint" not in program
    )
    return any(program.endswith(".sh") or program in SHELLS for program in programs)


def _is_optional(script: Script, command: Command) -> bool:
    """Whether the script may provide the program, tests for it, or has an alternative."""
    last = command.pipeline[-1]
    # Its result is that of its group.
    while last.operator == ";" and last.end and last.next in {None, last.end}:
        last = last.end

    has_fallback = (
        last.operator == "||"
        and last.next is not None
        and last.next.program not in {"exit", "echo", ""}
    )
    has_alternative = command.before == "||" or has_fallback
    is_own_program = not _SYSTEM_PATH.fullmatch(command.argv[0])
    return is_own_program or has_alternative or _defines_or_tests(script.text, command.program)


@lru_cache(maxsize=64)  # a script can run one program many times
def _defines_or_tests(text: str, program: str) -> bool:
    name = re.escape(program)
    return bool(
        re.search(rf"\b(?:command -v|which|type|hash|function) +{name}\b|\b{name} *\(\)", text)
    )


@lint_rule(mistakes.NOT_EXPANDED, images=ALL_IMAGES)
def references(container: Container) -> Iterator[Finding]:
    """Kubernetes expands ``$(NAME)`` in a variable only from earlier variables, and in a probe only from literals."""
    earlier = set[str]()
    for index, variable in enumerate(container.spec.get("env") or []):
        for name in dict.fromkeys(REFERENCE.findall(variable.get("value", ""))):
            is_later = name in container.env and name not in earlier and name != variable["name"]
            if is_later and not container.may_import(name) and not _PROVIDED.fullmatch(name):
                at = container.location / "env" / index / "value"
                remedy = f"move {name} above {variable['name']} in env"
                message = f"{variable['name']} refers to $({name}), which is defined after it and so is not expanded"
                yield mistakes.NOT_EXPANDED.failed(f"defined-later:{name}", at, message, remedy)
        earlier.add(variable["name"])

    for script in container.scripts:
        if script.role in PROBES:
            for name in dict.fromkeys(
                REFERENCE.findall(" ".join(container.handlers[script.role,]))
            ):
                if "valueFrom" in container.env.get(name, ()):
                    at = container.location / script.role
                    remedy = f'run the command with sh -c, and write "${name}"'
                    effect = "the kubelet replaces with an empty string because the variable has valueFrom"
                    message = f"its {script.role} refers to $({name}), which {effect}"
                    yield mistakes.NOT_EXPANDED.failed(
                        f"empty-in-probe:{name}", at, message, remedy
                    )
        if not script.shell:
            yield from _without_shell(container, script)


def _without_shell(container: Container, script: Script) -> Iterator[Finding]:
    """Many programs and entrypoints expand variables themselves, so a container's command must be a known program."""
    (command,) = script.commands
    names = [
        name
        for name in _SHELL_VARIABLE.findall(" ".join(command.arguments))
        if name in container.env
    ]
    if (
        not names
        or command.program not in catalogue().programs | {"curl", "wget"}
        or command.program == "kubectl"
    ):
        return
    if script.role == "command" and "command" not in container.spec and image_of(container) is None:
        return

    name = names[0]
    message = f"its {script.role} runs {command.program} without a shell, so ${name} is passed as text and not expanded"
    remedy = (
        f"write $({name})"
        if script.role == "command"
        else f'run the command with sh -c, and write "${name}"'
    )
    yield mistakes.NOT_EXPANDED.failed(f"no-shell:{name}", script.location, message, remedy)


@lint_rule(UNDEFINED, images=ALL_IMAGES)
def undefined_variables(container: Container) -> Iterator[Finding]:
    """An unknown image may set any variable. There, only a variable that another container of the pod takes from a
    Secret is reported. A ``${NAME}`` outside a script shows that a deployment tool substitutes variables."""
    image = image_of(container)
    if any(
        "${" in text
        for text in (container.image, container.pod.namespace, *container.constants.values())
    ):
        return

    for script in container.scripts:
        if (
            script.is_file
            or script.is_open
            or (script.role == "command" and "command" not in container.spec)
        ):
            continue
        if image is None and len(container.pod.containers) == 1:
            return

        skipped = _set_or_tested(script)
        for command in script.commands:
            for name in (*command.variables, *command.input_variables):
                if name in skipped or container.may_define(name) or _PROVIDED.fullmatch(name):
                    continue

                skipped.add(name)
                sources = (
                    (c.name, c.env.get(name, {}).get("valueFrom") or {})
                    for c in container.pod.containers
                )
                donors = [donor for donor, source in sources if "secretKeyRef" in source]
                if image is None and not donors:
                    continue
                if (image and re.fullmatch(image.variables, name)) or _is_service_link(
                    container, name
                ):
                    continue

                definer = f"only container {donors[0]}" if donors else "nothing"
                message = f"its {script.role} uses ${name}, which {definer} defines"
                remedy = f"add {name} to the env of this container"
                yield UNDEFINED.failed(
                    f"undefined-variable:{name}", script.at(command), message, remedy
                )


def _set_or_tested(script: Script) -> set[str]:
    """Returns the variables that a script may set or treats as optional. A name without ``$`` may be assigned, as by
    ``read`` or ``for``."""
    names = {name for command in script.runs("[", "[[", "test") for name in command.variables}
    names.update(re.findall(r"(?<![\w$])(?<!\$\{)\w+", script.text))
    return names.union(re.findall(r"\$\{(\w+):?[-=?+]", script.text))


def _is_service_link(container: Container, name: str) -> bool:
    """A Service named ``db`` sets ``DB_PORT``."""
    service = name.removesuffix("_PORT").lower().replace("_", "-")
    return name.endswith("_PORT") and service in container.pod.scope.by_name(
        "", "Service", container.pod.namespace
    )


def option_state(arguments: Sequence[str], letter: str, name: str) -> bool | None:
    """Returns whether the arguments of ``set`` or of a shell turn an option on or off; None if they do neither."""
    state = None
    for argument, following in zip(arguments, [*arguments[1:], ""], strict=False):
        is_option = re.fullmatch(r"[-+][a-zA-Z]+", argument)
        if is_option and (
            (letter and letter in argument) or ("o" in argument and following == name)
        ):
            state = argument[0] == "-"
    return state


@lint_rule(LOGGED_SECRET, images=ALL_IMAGES)
def logged_secrets(container: Container) -> Iterator[Finding]:
    """The output of probes and hooks does not go to the log."""
    for script in container.scripts:
        if (
            script.role != "command"
            or not script.shell
            or re.search(r"BASH_XTRACEFD|exec +2>", script.text)
        ):
            continue

        tracing: dict[Command | None, bool | None] = {
            None: option_state(script.options, "x", "xtrace")
        }
        for command in script.commands:
            if command.program in SHELLS:
                tracing[command] = option_state(command.argv[1:], "x", "xtrace")
            if (
                command.program == "set"
                and (state := option_state(command.argv[1:], "x", "xtrace")) is not None
            ):
                is_certain = len(command.blocks) == bool(command.shell) and command.before not in {
                    "&&",
                    "||",
                }
                tracing[command.shell] = state and is_certain

            names = (
                [name for name in command.variables if _SECRET.search(name)]
                if tracing.get(command.shell)
                else []
            )
            names = [name for name in names if container.constants.get(name) != ""]
            if names:
                message = (
                    f"the shell option -x writes the value of {names[0]} to the container's log"
                )
                remedy = "remove -x, or run set +x before this command"
                yield LOGGED_SECRET.failed(
                    f"traced-secret:{names[0]}", script.at(command), message, remedy
                )
                break


def _repeats(test: Command) -> bool | None:
    """Returns the result of a test with which its loop continues; None if the test does not end a loop."""
    if test.keyword in {"while", "until"}:
        if test.operator != ";":
            return None
        return test.keyword == "while"

    if (
        test.next
        and test.next.program == "break"
        and (test.keyword == "if") == (test.operator == ";")
    ):
        return test.operator == "||"
    return None


@lint_rule(mistakes.ENDLESS, images=ALL_IMAGES)
def endless_loops(container: Container) -> Iterator[Finding]:
    """A loop waits for a value to change, but reads it on both sides of its comparison."""
    for script in container.scripts:
        for command in script.commands:
            operands = [
                re.sub(r"[\s\"'(){}]", "", re.sub("`(.*?)`", r"$\1", a)) for a in command.condition
            ]
            is_negated = command.is_negated != (operands[:1] == ["!"])
            left, operator, right = (
                operands[-3:] if len(operands) == 3 + (operands[:1] == ["!"]) else ("", "", "")
            )
            is_constant = left == right and "$" in left and operator in _FOR_EQUAL_OPERANDS
            if not is_constant or command.before in {"&&", "||"}:
                continue
            if _repeats(command) is (_FOR_EQUAL_OPERANDS[operator] != is_negated):
                effect = "it ends only if the value changes between the two evaluations"
                message = f"a loop compares an expression with itself, so {effect}"
                remedy = "save the old value in a variable before the operation starts, and compare with that variable"
                yield mistakes.ENDLESS.failed(
                    "compares-with-itself", script.at(command), message, remedy
                )

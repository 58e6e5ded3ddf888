"""Rules for the commands, probes and hooks of any container: missing programs, variables, traces and loops.

`shell` describes how the rules see a script.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS
from pytest_k8sha.lint.containers.pods import PROBES, REFERENCE, Container, Pod, Script
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule, Severity
from pytest_k8sha.lint.for_systems import mistakes
from pytest_k8sha.lint.for_systems.system_rules import catalogue, image_of
from pytest_k8sha.lint.relations.paths import Field, find
from pytest_k8sha.models.scripts.shell import SHELLS

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.whole_set import WholeSet
    from pytest_k8sha.models.scripts.shell import Command

MISSING_PROGRAM = Rule(
    "LNT-006",
    "error",
    "A program that the image does not contain",
    "The script fails, or the probe never passes. Examples are `aws` in `postgres`, `mongo` in `mongo:6`, `mysqldump` "
    "in `mariadb:11`, `hostname` in `mysql:8`, and `bash` in `alpine`.",
    "use an image that contains the program",
)
UNDEFINED = Rule(
    "LNT-008",
    "warning",
    "A script that uses a variable that nothing defines",
    "The shell replaces it with an empty string. The `postBuild` of a rendered Flux Kustomization also empties a "
    "script's own `${NAME}`.",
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
# Matches a program of the image: "curl" or "/usr/bin/curl", but not "/tools/curl".
_SYSTEM_PATH = re.compile(r"(?:(?:/usr(?:/local)?)?/s?bin/)?[^/]+")
# The variables that are set although no manifest defines them.
_PROVIDED = re.compile(
    # The shell and the image.
    r"HOME|HOSTNAME|HOSTTYPE|PATH|(?:OLD)?PWD|IFS|S?RANDOM|SECONDS|LINENO|E?UID|PPID|USER|SHELL|SHLVL|TERM|TMPDIR|TZ|LANG"
    r"|OPTARG|OPTIND|OSTYPE|REPLY|PIPESTATUS|FUNCNAME|EPOCH\w+|BASH\w*|GOSU_VERSION|_"
    # Kubernetes.
    r"|JOB_COMPLETION_INDEX|KUBERNETES_\w+|\w+_SERVICE_(?:HOST|PORT\w*)|\w+_PORT_\d+_\w+"
    r"|AWS_\w+|AZURE_\w+|GOOGLE_\w+|OTEL_\w+|(?i:(?:https?|no)_proxy)"  # common admission webhooks
)
_SECRET = re.compile(r"(?:PASSWORD|PASSWD|PASS|_PWD|SECRET|SECRET_(?:ACCESS_)?KEY|TOKEN)$")
_FOR_EQUAL_OPERANDS = dict.fromkeys(["=", "==", "-eq", "-ge", "-le"], True)
_FOR_EQUAL_OPERANDS |= dict.fromkeys(["!=", "-ne", "-gt", "-lt"], False)
"""The result of each comparison of ``test`` if its operands are equal."""
_WITH_SCRIPTS = {*TEMPLATE_PATHS, ("", "ConfigMap")}
_SCRIPT_HOLDERS = (
    "{data,spec{,.template.spec,.jobTemplate.spec.template.spec}.{containers,initContainers}[]}"
)
"""The path of the data of a ConfigMap, and of the containers of any workload."""
_SUBSTITUTION_DISABLED = (
    "metadata.{labels,annotations}['kustomize.toolkit.fluxcd.io/substitute'=disabled]"
)
# Matches "NAME=…" and "for NAME in", unless the rest of the line reads ${NAME}.
_ASSIGNED = re.compile(
    r"^[ \t]*(?:export |local |for (?=\w+ in ))?(\w+)(?:=| in )(?!.*\$\{\1\b)", re.MULTILINE
)
_SHELL_VARIABLE = re.compile(r"(?<!\$)\$\{?([A-Za-z_]\w*)")


@lint_rule(UNDEFINED, manifests="the scripts that a Flux Kustomization with postBuild applies")
def replaced_variables(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports a script's own variable that is written as ``${NAME}``. Flux replaces that before the script runs."""
    for manifest in whole_set.applied.manifests:
        if manifest.path not in whole_set.inputs.substituted:
            continue
        if (manifest.group, manifest.kind) not in _WITH_SCRIPTS:
            continue

        root = Field(manifest.data, FieldPath(manifest.data))
        if any(find(root, _SUBSTITUTION_DISABLED)):
            continue

        for holder in find(root, _SCRIPT_HOLDERS):
            names = _own_variables_in_braces(holder)
            if names:
                message = f"Flux's postBuild substitution empties the script's own variables: {', '.join(names)}"
                remedy = f"write each like $${{{names[0]}}}"
                yield UNDEFINED.failed("replaced-by-flux", holder.at, message, remedy)


def _own_variables_in_braces(holder: Field) -> list[str]:
    """Returns the variables that the scripts of a container or a ConfigMap assign, and also read as ``${NAME}``."""
    files = [text for text in holder.value.values() if re.match(r"#!.*sh\b", str(text))]
    arguments = [argument.value for argument in find(holder, "{command,args}[]")]
    code = re.sub(r"(?m)^ *#.*", "", "\n".join([*files, *arguments]))

    assigned = set(_ASSIGNED.findall(code))
    in_braces = set(re.findall(r"(?<!\$)\$\{(\w+)\}", code))
    return sorted(assigned & in_braces)


@lint_rule(MISSING_PROGRAM, images=ALL_IMAGES)
def missing_programs(container: Container) -> Iterator[Finding]:
    """Reports a program that a well-known image does not have. Reports nothing if anything may add programs."""
    image = image_of(container)
    if image is None or not container.scripts or _may_get_programs(container):
        return

    # Each program that the image lacks, with the program to use instead, if there is one.
    absent = dict.fromkeys(catalogue().programs.difference(image.programs), "")
    absent.update(image.lacks(container))

    for script in container.scripts:
        for program, (at, is_certain) in _first_uses(script, absent).items():
            message = f"its {script.role} runs {program}, which the image {container.image} does not contain"
            remedy = f"run this step in a container whose image has {program}, or build an image that has it"
            if absent[program]:
                remedy = f"use {absent[program]}"

            severity: Severity | None = None if is_certain else "warning"
            yield MISSING_PROGRAM.failed(
                f"missing-program:{program}", at, message, remedy, severity
            )


def _may_get_programs(container: Container) -> bool:
    """Whether a variable, a volume or a script may give a container programs that its image lacks."""
    if "PATH" in container.env:
        return True
    if any(re.search(r"/s?bin(/|$)|^/usr(/local)?$", mount.path) for mount in container.mounts):
        return True

    for script in container.scripts:
        if script.role not in {"command", "postStart"}:
            continue
        if script.is_open or _INSTALLS.search(script.text) or _runs_file(script):
            return True
    return False


def _first_uses(script: Script, programs: Collection[str]) -> dict[str, tuple[FieldPath, bool]]:
    """Returns where a script first needs each of the programs, and whether it is certain to get there."""
    if script.shell in programs and not script.is_file:
        return {script.shell: (script.location, True)}  # no command of it runs

    uses: dict[str, tuple[FieldPath, bool]] = {}
    for command in script.commands:
        program = command.program
        if program in programs and program not in uses and not _is_optional(script, command):
            uses[program] = script.at(command), _is_unconditional(command)
    return uses


def _is_unconditional(command: Command) -> bool:
    """Whether a command is outside any branch and function. The body of a loop is assumed to run."""
    in_branch = any(keyword not in {"{", "$(", "do"} for keyword, _ in command.blocks)
    return not in_branch and command.keyword != "elif"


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
    """Reports the references to variables that neither Kubernetes nor a shell expands."""
    yield from _references_to_later_variables(container)

    for script in container.scripts:
        if script.role in PROBES:
            yield from _references_in_probe(container, script.role)
        if not script.shell:
            yield from _without_shell(container, script)


def _references_to_later_variables(container: Container) -> Iterator[Finding]:
    """Reports a variable that refers to one below it.

    Kubernetes expands ``$(NAME)`` in a variable only from the variables above it.
    """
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


def _references_in_probe(container: Container, probe: str) -> Iterator[Finding]:
    """Reports a probe that refers to a variable with ``valueFrom``.

    The kubelet expands ``$(NAME)`` in a probe only from variables with a literal value.
    """
    command_line = " ".join(container.handlers[(probe,)])
    for name in dict.fromkeys(REFERENCE.findall(command_line)):
        if "valueFrom" in container.env.get(name, ()):
            at = container.location / probe
            effect = "the kubelet replaces with an empty string because the variable has valueFrom"
            message = f"its {probe} refers to $({name}), which {effect}"
            remedy = f'run the command with sh -c, and write "${name}"'
            yield mistakes.NOT_EXPANDED.failed(f"empty-in-probe:{name}", at, message, remedy)


def _without_shell(container: Container, script: Script) -> Iterator[Finding]:
    """Reports ``$NAME`` in a command line that no shell reads."""
    (command,) = script.commands
    used = _SHELL_VARIABLE.findall(" ".join(command.arguments))
    names = [name for name in used if name in container.env]
    if not names:
        return

    # Many programs and entrypoints expand variables themselves, so the program must be a known one.
    if (
        command.program not in catalogue().programs | {"curl", "wget"}
        or command.program == "kubectl"
    ):
        return
    if _goes_to_entrypoint(container, script) and image_of(container) is None:
        return

    name = names[0]
    message = f"its {script.role} runs {command.program} without a shell, so ${name} is passed as text and not expanded"
    if script.role == "command":
        remedy = f"write $({name})"
    else:
        remedy = f'run the command with sh -c, and write "${name}"'
    yield mistakes.NOT_EXPANDED.failed(f"no-shell:{name}", script.location, message, remedy)


def _goes_to_entrypoint(container: Container, script: Script) -> bool:
    """Whether a script is only the ``args`` of the image's entrypoint."""
    return script.role == "command" and "command" not in container.spec


@lint_rule(UNDEFINED, images=ALL_IMAGES)
def undefined_variables(container: Container) -> Iterator[Finding]:
    """Reports the variables that a script reads, and that nothing defines.

    An unknown image may set any variable. There, only a variable that another container of the pod takes from a Secret
    is reported.
    """
    image = image_of(container)
    if image is None and len(container.pod.containers) == 1:
        return

    # A ${NAME} outside a script shows that a deployment tool substitutes variables.
    other_texts = (container.image, container.pod.namespace, *container.constants.values())
    if any("${" in text for text in other_texts):
        return

    for script in container.scripts:
        if script.is_file or script.is_open or _goes_to_entrypoint(container, script):
            continue

        for name, command in _first_undefined_uses(container, script).items():
            definers = _containers_with_secret(container.pod, name)
            if image is None and not definers:
                continue
            if image and re.fullmatch(image.variables, name):
                continue
            if _is_service_link(container, name):
                continue

            definer = f"only container {definers[0]}" if definers else "nothing"
            message = f"its {script.role} uses ${name}, which {definer} defines"
            remedy = f"add {name} to the env of this container"
            yield UNDEFINED.failed(
                f"undefined-variable:{name}", script.at(command), message, remedy
            )


def _first_undefined_uses(container: Container, script: Script) -> dict[str, Command]:
    """Returns the variables that neither the script nor the container sets, each with the first command to read it."""
    own = _set_or_tested(script)
    uses: dict[str, Command] = {}
    for command in script.commands:
        for name in (*command.variables, *command.input_variables):
            if name not in own and not container.may_define(name) and not _PROVIDED.fullmatch(name):
                uses.setdefault(name, command)
    return uses


def _containers_with_secret(pod: Pod, variable: str) -> list[str]:
    """Returns the names of the containers that take a variable from a Secret."""
    names = []
    for container in pod.containers:
        source = container.env.get(variable, {}).get("valueFrom") or {}
        if "secretKeyRef" in source:
            names.append(container.name)
    return names


def _set_or_tested(script: Script) -> set[str]:
    """Returns the variables that a script may set or treats as optional. A name without ``$`` may be assigned, as by
    ``read`` or ``for``."""
    names = {name for command in script.runs("[", "[[", "test") for name in command.variables}
    names.update(re.findall(r"(?<![\w$])(?<!\$\{)\w+", script.text))
    return names.union(re.findall(r"\$\{(\w+):?[-=?+]", script.text))


def _is_service_link(container: Container, name: str) -> bool:
    """Whether the kubelet sets a variable for a Service, such as ``DB_PORT`` for ``db``."""
    if not name.endswith("_PORT"):
        return False

    service = name.removesuffix("_PORT").lower().replace("_", "-")
    return service in container.pod.scope.by_name("", "Service", container.pod.namespace)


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
    """Reports the first command of a script that ``set -x`` prints with a password."""
    for script in container.scripts:
        # The output of probes and hooks does not go to the log.
        if script.role != "command" or not script.shell:
            continue
        if re.search(r"BASH_XTRACEFD|exec +2>", script.text):
            continue  # the trace may go elsewhere

        for command in _traced_commands(script):
            secrets = [name for name in command.variables if _holds_secret(container, name)]
            if secrets:
                name = secrets[0]
                message = f"the shell option -x writes the value of {name} to the container's log"
                remedy = "remove -x, or run set +x before this command"
                yield LOGGED_SECRET.failed(
                    f"traced-secret:{name}", script.at(command), message, remedy
                )
                break


def _holds_secret(container: Container, variable: str) -> bool:
    return bool(_SECRET.search(variable)) and container.constants.get(variable) != ""


def _traced_commands(script: Script) -> Iterator[Command]:
    """Yields the commands for which the option ``-x`` is certainly on."""
    # Each `sh -c` has options of its own. None stands for the shell that runs the whole script.
    tracing: dict[Command | None, bool | None] = {None: _xtrace(script.options)}
    for command in script.commands:
        if command.program in SHELLS:
            tracing[command] = _xtrace(command.argv[1:])
        elif command.program == "set":
            state = _xtrace(command.argv[1:])
            if state is not None:
                tracing[command.shell] = state and _is_at_top_level(command)

        if tracing.get(command.shell):
            yield command


def _xtrace(arguments: Sequence[str]) -> bool | None:
    return option_state(arguments, "x", "xtrace")


def _is_at_top_level(command: Command) -> bool:
    """Whether a command runs whenever its shell gets that far. The script of an ``sh -c`` is a block itself."""
    top_level = 1 if command.shell else 0
    return len(command.blocks) == top_level and command.before not in {"&&", "||"}


def _repeats(test: Command) -> bool | None:
    """Returns the result of a test with which its loop continues; None if the test does not end a loop."""
    if test.keyword in {"while", "until"}:
        if test.operator != ";":
            return None  # the condition has further parts
        return test.keyword == "while"

    # `if TEST; then break`, `TEST && break` or `TEST || break`.
    is_followed_by_break = test.next is not None and test.next.program == "break"
    is_whole_condition = (test.keyword == "if") == (test.operator == ";")
    if is_followed_by_break and is_whole_condition:
        return test.operator == "||"
    return None


def _constant_result(test: Command) -> bool | None:
    """Returns the result of a test that compares an expression with itself; None for any other command."""
    operands = [_normalized(operand) for operand in test.condition]
    is_negated = test.is_negated
    if operands[:1] == ["!"]:
        operands = operands[1:]
        is_negated = not is_negated
    if len(operands) != 3:
        return None

    left, operator, right = operands
    if left != right or "$" not in left or operator not in _FOR_EQUAL_OPERANDS:
        return None
    return _FOR_EQUAL_OPERANDS[operator] != is_negated


def _normalized(operand: str) -> str:
    """Removes what differs between the spellings of one expression: backticks, quotes, brackets and spaces."""
    without_backticks = re.sub("`(.*?)`", r"$\1", operand)
    return re.sub(r"[\s\"'(){}]", "", without_backticks)


@lint_rule(mistakes.ENDLESS, images=ALL_IMAGES)
def endless_loops(container: Container) -> Iterator[Finding]:
    """Reports a loop that waits for a value to change, but reads it on both sides of its comparison."""
    for script in container.scripts:
        for command in script.commands:
            result = _constant_result(command)
            if result is None or command.before in {"&&", "||"}:
                continue

            if _repeats(command) is result:
                effect = "it ends only if the value changes between the two evaluations"
                message = f"a loop compares an expression with itself, so {effect}"
                remedy = "save the old value in a variable before the operation starts, and compare with that variable"
                yield mistakes.ENDLESS.failed(
                    "compares-with-itself", script.at(command), message, remedy
                )

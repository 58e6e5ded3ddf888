"""Only `core.commands` puts a value into a command: a scan of the package's source."""

from __future__ import annotations

import ast
import re

import pytest

from tests.unit.test_architecture import MODULES, PACKAGE

VALUE = "\0"
KUBECTL = (
    "annotate|apply|argo|auth|certificate|cnpg|config|cordon|cp|create|debug|delete|describe|drain|edit|exec|get"
    "|kustomize|label|logs|patch|port-forward|replace|rollout|run|scale|set|taint|top|uncordon|wait"
)
SUBCOMMANDS = {
    "kubectl|oc|karmadactl": KUBECTL,
    "k8sha": (
        "accept|bcp|chaos|doctor|down|drill|evidence|explain|failover|findings|fix|history|init|install|lint|nightly"
        "|rbac|recover|report|run|schema|snapshot|status|summary|tenants|up|verify|whatif"
    ),
    "helm": "get|install|rollback|show|template|uninstall|upgrade",
    "docker|podman|nerdctl": "build|exec|image|inspect|kill|logs|network|pull|rm|run|save|stop|tag|volume",
    "kind": "create|delete|export|get|load",
    "kustomize": "build|edit",
    "velero": "backup|install|restore|schedule",
    "etcdctl|etcdutl": "alarm|defrag|endpoint|member|snapshot",
    "git": "add|checkout|clone|commit|diff|log|show",
    "openssl": "dgst|pkeyutl|x509",
    "pip": "install",
    "export": "KUBECONFIG",
    "rm|sysctl|psql|mysql|redis-cli|patronictl|istioctl|curl": r"(?!)",
}
PROGRAMS = {name for names in SUBCOMMANDS for name in names.split("|")} - {
    "kind",
    "export",
    "k8sha",
    "mysql",
}
START = "|".join(rf"(?:{names}) (?:(?:{words})\b|--?[a-z])" for names, words in SUBCOMMANDS.items())
COMMAND = re.compile(
    rf"(?<![\w./-])(?:(?:{START})(?:(?![:,.] | \| )[^`;)\n])*?|(?:kubectl|helm|velero) ?|`k8sha ){VALUE}"
)
"""A program with a subcommand or an option, and a value before the punctuation that ends the command."""

NOT_COMMANDS = {
    (
        "clusters/verbs/command.py",
        "['kubectl', *line]",
    ): "the caller of `cluster.kubectl` writes the arguments",
    ("clusters/verbs/verbs.py", "f'kubectl {verb[0]}'"): "names the feature that needs real pods",
    ("lint/containers/kubectl.py", "kubectl {"): "describes a command in the user's manifest",
    (
        "checks/restore/coverage/jobs/containers.py",
        "shlex.join",
    ): "input for our shell parser, which is neither printed nor run",
    ("clusters/cleanup/recover.py", "k8sha recover held"): "a sentence",
    ("results/html/run_page.py", "k8sha report · run"): "a title",
    ("clusters/providers/kind/command.py", "kind create cluster {outcome}"): "a sentence",
    (
        "clusters/providers/kind/faults.py",
        "('kubectl', f'--kubeconfig={_ADMIN}'",
    ): "its only value is one of our API paths",
}


def is_built(node):
    """Whether an expression is a constant, the builder's result, or the quoted suffix of `arguments_for`."""
    return bool(
        re.fullmatch(
            r"(\w+\.)?(_?[A-Z][A-Z_0-9]*|arguments)|commands\.command\(.*\)", ast.unparse(node)
        )
    )


def text_of(node):
    """The text that an expression builds, with `VALUE` for each value."""
    match node:
        case ast.Constant(str(text)):
            return text.replace(VALUE, "")
        case ast.JoinedStr(parts):
            return "".join(map(text_of, parts))
        case ast.FormattedValue(value):
            return text_of(value)
        case ast.BinOp(left, ast.Add(), right):
            return text_of(left) + text_of(right)
        case ast.BinOp(left, ast.Mod()) | ast.Call(ast.Attribute(left, "format")):
            return re.sub(r"%[sdr]|\{[^{}]*\}", VALUE, text_of(left))
    return "x" if is_built(node) else VALUE


def builds_command(node):
    match node:
        case ast.Attribute(ast.Name("shlex"), "quote" | "join"):
            return True
        case ast.Call(ast.Attribute(ast.Name("commands"), "command" | "argv"), [template, *_]):
            return not isinstance(template, (ast.Constant, ast.Name))
        case ast.List(
            [ast.Constant("sh" | "bash"), ast.Constant("-c"), ast.JoinedStr() as script, *_]
        ):
            return VALUE in text_of(script)
        case ast.List([ast.Constant(str(program)), *rest]) | ast.Tuple(
            [ast.Constant(str(program)), *rest]
        ):
            is_argv = program in PROGRAMS or (program == "k8sha" and len(rest) > 1)
            return is_argv and any(VALUE in text_of(item) for item in rest)
        case ast.JoinedStr() | ast.BinOp() | ast.Call(ast.Attribute(_, "format")):
            return bool(COMMAND.search(text_of(node)))
    return False


def offences(source):
    return [node for node in ast.walk(ast.parse(source)) if builds_command(node)]


def test_no_module_puts_a_value_into_a_command_itself():
    """Use `core.commands.command` for a command in a message, and `core.commands.argv` for a program that runs."""
    hint = re.compile(
        rf"{START}|shlex|commands|(kubectl|helm|velero|`k8sha) ?[{{%\"]|\"({'|'.join(PROGRAMS)}|k8sha|-c)\","
    )
    found, used = [], set()
    for path in MODULES:
        name, source = str(path.relative_to(PACKAGE)), path.read_text()
        for node in offences(source) if name != "core/commands.py" and hint.search(source) else ():
            known = {key for key in NOT_COMMANDS if key[0] == name and key[1] in ast.unparse(node)}
            used |= known
            if not known:
                found.append(f"{name}:{node.lineno}: {ast.unparse(node)[:150]}")
    assert not found, "\n".join(found)
    assert used == set(NOT_COMMANDS)


def test_no_template_puts_a_value_into_a_command_itself():
    for path in PACKAGE.rglob("*.j2"):
        for code in re.findall(r"<code>(.*?)</code>", path.read_text()):
            assert not COMMAND.search(re.sub(r"\{\{.*?\}\}", VALUE, code)), f"{path}: {code}"


@pytest.mark.parametrize(
    "source",
    [
        'f"run `kubectl -n {namespace} get pods`"',
        'f"then kubectl delete pod {pod.name}"',
        '"helm uninstall " + release',
        '"k8sha down {}".format(name)',
        '"docker rm %s" % name',
        'f"kubectl delete pod {commands.quote(name)}"',
        'commands.command(f"tool {name}")',
        'shlex.join(["tool", name])',
        '["velero", "backup", "logs", name]',
        '["sh", "-c", f"cat {path}"]',
    ],
)
def test_the_scan_finds_each_way_to_build_a_command(source):
    assert offences(source)


@pytest.mark.parametrize(
    "source",
    [
        'f"{name}: run `kubectl get pods` in {namespace}"',
        'f"k8sha cannot stop {name}"',
        '"kubectl get pods"',
    ],
)
def test_the_scan_accepts_fixed_commands_and_sentences(source):
    assert not offences(source)

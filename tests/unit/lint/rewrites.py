"""Ways to write manifests differently without changing what they mean. Each changes a list of objects in place."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import promql_parser

Rewrite = Callable[[list[Any], Random], None]
SHELLS = {"sh", "bash", "/bin/sh", "/bin/bash"}
_CLIENT = r"(?:pg_dump|pg_dumpall|pg_basebackup|mysqldump|mariadb-dump|redis-cli|kubectl|curl)"
_CALL = rf"""(?m)^( *)({_CLIENT} (?:"[^"\n`]*"|'[^'\n]*'|[^|;&<>\n\\"'#])*?)(?= *(?:[|;>]|$))"""
_SERVERS = re.compile(r"(?:.*/)?(?:mysql|mariadb|postgres|mongo|redis|thanos):")

SCRIPT_FORMS: dict[str, tuple[str, Any]] = {
    "subshell": (_CALL, r"\1( \2 )"),
    "braces": (_CALL, r"\1{ \2; }"),
    "group of two": (_CALL, r"\1{ :; \2; }"),
    "function": (_CALL, lambda m: f"{m[1]}step{m.start()}() {{ {m[2]}; }}; step{m.start()}"),
    "wrappers": (_CALL, r"\1nice -n 10 env LC_ALL=C \2"),
    "absolute path": (_CALL, r"\1/usr/bin/\2"),
    "program in a variable": (
        rf"(?m)^( *)({_CLIENT}) ",
        lambda m: f'{m[1]}p{m.start()}={m[2]}; "$p{m.start()}" ',
    ),
    "line continuation": (rf"(?m)^( *{_CLIENT}) ", "\\1 \\\\\n  "),
    "backticks": (r"\$\(([a-z][^()`\n\"]* [^()`\n\"]*)\)", r"`\1`"),
    "test": (r"(?<=\s)\[ ([^\]\n]*) \]", r"test \1"),
    "double brackets": (r"(?<=\s)\[ ([^\]\n]*) \]", r"[[ \1 ]]"),
    "until": (r"\b(while|until) (?=\[)", lambda m: "until ! " if m[1] == "while" else "while ! "),
    "long shell options": (r"\bset -e(o?)\b", lambda m: "set -o errexit" + " -o" * len(m[1])),
    "long options": (
        r"(kubectl .*) -l |(curl) -f ",
        lambda m: f"{m[1]} --selector " if m[1] else "curl --fail ",
    ),
    "braces around variables": (r"(?<![$\\'])\$([A-Z_]+)\b", r"${\1}"),
    "text of several bytes": (r"\A(?!#!)", "# größer ✓\n"),
}


def mappings(node: Any) -> Iterator[dict[str, Any]]:
    if isinstance(node, dict):
        yield node
    for child in (
        list(node.values()) if isinstance(node, dict) else node if isinstance(node, list) else ()
    ):
        yield from mappings(child)


def _containers(objects: list[Any]) -> Iterator[tuple[Any, Any, Any]]:
    """Yields each container with its object and pod."""
    for obj in objects:
        for pod in mappings(obj) if obj.get("apiVersion") in {"v1", "apps/v1", "batch/v1"} else ():
            for container in (*(pod.get("initContainers") or ()), *(pod.get("containers") or ())):
                yield obj, pod, container


def _argv(container: Any) -> list[str]:
    return [*container.get("command", ()), *container.get("args", ())]


def _has_script(container: Any) -> bool:
    argv = _argv(container)
    return len(argv) > 2 and argv[0] in SHELLS and bool(re.fullmatch(r"-\w*c", argv[-2]))


def _scripts(change: Callable[[str], str]) -> Rewrite:
    def rewrite(objects: list[Any], _: Random) -> None:
        for node in mappings(objects):
            if "image" in node and _has_script(node):
                arguments = node.get("args") or node["command"]
                arguments[-1] = change(arguments[-1])
            for key in node:
                if isinstance(node[key], str) and (
                    str(key).endswith(".sh") or (key == "source" and "image" in node)
                ):
                    node[key] = change(node[key])

    return rewrite


def _inner_shell(form: Callable[[list[str]], str]) -> Rewrite:
    def rewrite(objects: list[Any], _: Random) -> None:
        for *_, container in _containers(objects):
            if _has_script(container) and "$(" not in re.sub(
                r"\$\([a-z]", "", _argv(container)[-1]
            ):
                container.update(command=[_argv(container)[0], "-c"], args=[form(_argv(container))])

    return rewrite


def _script_in_config_map(objects: list[Any], _: Random) -> None:
    """Only for Jobs: a file may be shared, so the linter does not look for undefined variables in it."""
    for number, (obj, pod, container) in enumerate(list(_containers(objects))):
        if (
            _has_script(container)
            and obj["kind"].endswith("Job")
            and "--context" not in str(container)
        ):
            *start, option, text = _argv(container)
            if {*re.findall(r"\$\{?([A-Z]{4,})\b", text)} - {
                variable["name"] for variable in container.get("env", ())
            }:
                continue
            name = f"script-{number}"
            metadata = {"name": name, "namespace": obj["metadata"].get("namespace", "default")}
            objects.append(
                {
                    "apiVersion": "v1",
                    "kind": "ConfigMap",
                    "metadata": metadata,
                    "data": {"run": text},
                }
            )
            container.update(command=start + [option[:-1]] * (option != "-c"), args=["/job/run"])
            container["volumeMounts"] = [
                *container.get("volumeMounts", ()),
                {"name": name, "mountPath": "/job"},
            ]
            pod["volumes"] = [*pod.get("volumes", ()), {"name": name, "configMap": {"name": name}}]


def _args_in_command(objects: list[Any], _: Random) -> None:
    for *_, container in _containers(objects):
        if container.get("command"):
            container["command"] += container.pop("args", [])


def _server_in_shell(objects: list[Any], _: Random) -> None:
    for *_, container in _containers(objects):
        image, argv = container.get("image", ""), _argv(container)
        if _SERVERS.match(image) and argv and argv[0] not in SHELLS and "$" not in str(argv):
            start = [] if "command" in container else ["thanos"] if "thanos" in image else None
            if start is not None:
                container.update(command=["sh", "-c"], args=["exec " + shlex.join(start + argv)])


def _flag_values(objects: list[Any], _: Random) -> None:
    for *_, container in _containers(objects):
        if (
            _SERVERS.match(container.get("image", ""))
            and "args" in container
            and not _has_script(container)
        ):
            split = (
                a.split("=", 1) if re.match(r"--[\w.-]+=[^-]", a) else [a]
                for a in container["args"]
            )
            container["args"] = [part for parts in split for part in parts]


def _match_expressions(objects: list[Any], _: Random) -> None:
    """Istio's selectors have only matchLabels."""
    for node in mappings(
        [obj for obj in objects if not re.search("istio.io", obj.get("apiVersion", ""))]
    ):
        if (labels := node.get("matchLabels")) and isinstance(labels, dict):
            terms = [
                {"key": key, "operator": "In", "values": [value]}
                for key, value in node.pop("matchLabels").items()
            ]
            node["matchExpressions"] = [*node.get("matchExpressions", ()), *terms]


def _key_order(objects: list[Any], random: Random) -> None:
    for node in mappings(objects):
        for key in random.sample(list(node), len(node)):
            node[key] = node.pop(key)


def _renamed(objects: list[Any], _: Random) -> None:
    """Nothing refers to these kinds by name."""
    for obj in objects:
        if obj.get("kind") in {
            "CronJob",
            "Job",
            "RoleBinding",
            "PrometheusRule",
            "VirtualService",
            "DestinationRule",
        }:
            obj["metadata"]["name"] += "-b"


def _durations(objects: list[Any], _: Random) -> None:
    for node in mappings(objects):
        for key, value in node.items():
            if re.search(r"(?i)interval|timeout|^for$", str(key)) and re.fullmatch(
                r"\d+[mh]", str(value)
            ):
                node[key] = f"{int(value[:-1]) * 60}{'s' if value[-1] == 'm' else 'm'}"


def _expressions(change: Callable[[str], str]) -> Rewrite:
    def rewrite(objects: list[Any], _: Random) -> None:
        for rule in mappings(objects):
            if (
                rule.keys() & {"alert", "record"}
                and isinstance(rule.get("expr"), str)
                and len(rule["expr"]) < 400
            ):
                try:
                    promql_parser.parse(rule["expr"])
                except ValueError:
                    continue
                rule["expr"] = change(rule["expr"]) if "#" not in rule["expr"] else rule["expr"]

    return rewrite


def _replacing(pattern: str, replacement: Any) -> Callable[[str], str]:
    return lambda text: re.sub(pattern, replacement, text)


_MIRRORED = {"<": ">", ">": "<", "==": "=="}
PROMQL_FORMS = {
    "parentheses": (r"(?s)\A(.*)\Z", r"(\1)"),
    "spaces": (r"\b(sum|rate|count|by|on|max|min) ?\(", "\\1\n  ( "),
    "by at the end": (
        r"\b(sum|min|max|count) (by \([^()]*\)) (\((?:[^()]|\([^()]*\))*\))",
        r"\1\3 \2",
    ),
    "seconds": (r"\[(\d+)m\]", lambda m: f"[{int(m[1]) * 60}s]"),
    "threshold first": (
        r"\A(\w+(?:\{[^{}]*\})?) (<|>|==) (\d+)\Z",
        lambda m: f"{m[3]} {_MIRRORED[m[2]]} ({m[1]})",
    ),
    "name as a label": (r"\A([a-z_]+)\{(?=\w)", r'{__name__="\1", '),
}
REWRITES: dict[str, Rewrite] = {
    **{f"shell: {name}": _scripts(_replacing(*form)) for name, form in SCRIPT_FORMS.items()},
    **{f"PromQL: {name}": _expressions(_replacing(*form)) for name, form in PROMQL_FORMS.items()},
    "sh -c": _inner_shell(lambda argv: f"exec {shlex.join(argv)}"),
    "script in a ConfigMap": _script_in_config_map,
    "args in command": _args_in_command,
    "server in a shell": _server_in_shell,
    "flag and value apart": _flag_values,
    "matchExpressions": _match_expressions,
    "durations": _durations,
    "renamed": _renamed,
    "key order": _key_order,
}

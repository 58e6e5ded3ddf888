"""Pod templates as the rules read them: each container's image, variables, mounted files and scripts."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from posixpath import normpath
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.objects import labels_of, value_at
from pytest_k8sha.rules.lint.containers import shell
from pytest_k8sha.rules.lint.containers.shell import SHELLS
from pytest_k8sha.rules.lint.engine.finding import FieldPath

if TYPE_CHECKING:
    from pytest_k8sha.rules.lint.containers.shell import Command
    from pytest_k8sha.rules.workloads.objects import Object

TEMPLATES = {
    ("", "Pod"): (),
    **{
        ("apps", kind): ("spec", "template")
        for kind in ("Deployment", "StatefulSet", "DaemonSet", "ReplicaSet")
    },
    ("batch", "Job"): ("spec", "template"),
    ("batch", "CronJob"): ("spec", "jobTemplate", "spec", "template"),
}
"""The path of the pod template, by API group and kind."""

PROBES = ("startupProbe", "livenessProbe", "readinessProbe")
NEWEST = 9999
"""Stands for the part of a version that a tag such as ``8.0`` or ``latest`` leaves open."""
REFERENCE = re.compile(r"\$\$|\$\(([A-Za-z_]\w*)\)")
"""What Kubernetes replaces in commands and variables."""

_HANDLERS = (*((probe,) for probe in PROBES), ("lifecycle", "postStart"), ("lifecycle", "preStop"))
_DOCKER_HUB = re.compile(
    r"(?:(?:index\.|registry-1\.)?docker\.io/|mirror\.gcr\.io/|public\.ecr\.aws/docker/)?(?:library/)?"
)
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)\}|\((\w+)\))")
_COMMENT = re.compile(r"^[ \t]*#.*", re.MULTILINE)
_EPHEMERAL = frozenset({"emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI"})


class Scope:
    """The objects that are deployed together. ``objects`` lists them by API group and kind. ``anywhere`` also lists
    those of the files that are linted separately, because some of them define the same object."""

    def __init__(
        self,
        objects: Callable[[str, str], list[Object]],
        anywhere: Callable[[str, str], list[Object]] | None = None,
    ) -> None:
        self.objects = objects
        self.anywhere = anywhere or objects
        self._indexes: dict[tuple[str, str], dict[str, dict[str, Object]]] = {}

    def by_name(self, group: str, kind: str, namespace: str = "") -> dict[str, Object]:
        """Returns the objects of a kind in a namespace. Leave the namespace out for a cluster-scoped kind."""
        if (group, kind) not in self._indexes:
            index = self._indexes[group, kind] = {}
            for obj in self.objects(group, kind):
                index.setdefault(obj["metadata"].get("namespace", ""), {})[
                    obj["metadata"]["name"]
                ] = obj
        return self._indexes[group, kind].get(namespace, {})

    @cached_property
    def pods(self) -> list[Pod]:
        return [
            Pod(FieldPath(obj, path), self)
            for key, path in TEMPLATES.items()
            for obj in self.objects(*key)
        ]

    @cached_property
    def job_text(self) -> str:
        """The `Pod.text` of all Jobs, which may set up a server."""
        return "\n".join(pod.text for pod in self.pods if pod.is_job)


@dataclass(eq=False)
class Pod:
    """The pod template at ``location``."""

    location: FieldPath
    scope: Scope

    def __post_init__(self) -> None:
        self.owner = template = self.location.obj
        for step in self.location.path:
            template = template.get(str(step)) or {}

        self.spec: Object = template.get("spec") or {}
        self.labels = labels_of(template)
        self.name: str = self.owner["metadata"]["name"]
        self.namespace: str = self.owner["metadata"].get("namespace", "")
        self.is_job = (
            self.owner["kind"] in {"Job", "CronJob"}
            or self.spec.get("restartPolicy", "Always") != "Always"
        )
        replicas = value_at(self.owner, "spec.replicas")
        self.replicas: int = 1 if replicas is None else replicas
        self.containers = [
            Container(
                self, spec, replace(self.location / "spec" / key / index, container=spec["name"])
            )
            for key in ("initContainers", "containers")
            for index, spec in enumerate(self.spec.get(key) or [])
        ]

    @cached_property
    def volumes(self) -> dict[str, Object]:
        """The volumes by name, including those of ``volumeClaimTemplates``."""
        claims = value_at(self.owner, "spec.volumeClaimTemplates") or []
        volumes = {volume["name"]: volume for volume in self.spec.get("volumes") or []}
        return volumes | {
            value_at(claim, "metadata.name"): {"persistentVolumeClaim": claim} for claim in claims
        }

    @cached_property
    def text(self) -> str:
        return "\n".join(container.text for container in self.containers)

    def is_selected_by(self, service: Object) -> bool:
        selector = value_at(service, "spec.selector")
        return bool(selector) and selector.items() <= self.labels.items()


@dataclass(frozen=True)
class Mount:
    """A volume mount of a container."""

    path: str
    name: str
    sub_path: str
    volume: Object
    location: FieldPath

    @property
    def is_persistent(self) -> bool:
        """Whether the data may outlive the pod. A volume without a source is an emptyDir."""
        return self.volume.keys() != {"name"} and not _EPHEMERAL & self.volume.keys()


@dataclass(frozen=True)
class File:
    """A key of a ConfigMap, as a container sees it. ``location`` is that of its text."""

    path: str
    text: str
    mount: Mount
    location: FieldPath

    @cached_property
    def code(self) -> str:
        """The text with its comment lines blanked."""
        return _COMMENT.sub("", self.text)


@dataclass(frozen=True, eq=False)
class Script:
    """What a command, a probe or a hook runs. Without a ``shell``, it is one command. ``commands`` is empty if the
    syntax was not understood."""

    role: str
    """``command``, or the name of the probe or hook."""
    location: FieldPath
    commands: Sequence[Command]
    shell: str = ""
    options: Sequence[str] = ()
    """The options on the shell's command line."""
    text: str = ""
    """The script with its comment lines blanked."""
    is_file: bool = False
    constants: dict[str, str] = field(default_factory=dict)
    """The variables of the environment that have a literal value."""

    def at(self, command: Command) -> FieldPath:
        if self.shell:
            return self.location.at_line(command.line)
        return self.location

    def runs(self, *programs: str) -> list[Command]:
        if self.programs.isdisjoint(programs):
            return []
        return [command for command in self.commands if command.program in programs]

    @cached_property
    def programs(self) -> frozenset[str]:
        return frozenset(command.program for command in self.commands)

    @cached_property
    def programs_without_shells(self) -> frozenset[str]:
        """Leaves out each shell whose commands are among ``commands``."""
        shells = {command.shell for command in self.commands}
        return frozenset(command.program for command in self.commands if command not in shells)

    @cached_property
    def is_open(self) -> bool:
        """Whether it runs text that the manifests do not show, which may set any variable or option."""
        return bool(self.runs("source", ".", "eval"))

    @cached_property
    def _values(self) -> dict[str, str]:
        values: dict[str, set[str]] = {}
        for command in self.commands:
            declared = (
                command.argv[1:] if command.program in {"export", "local", "readonly"} else []
            )
            pairs = [argument.split("=", 1) for argument in declared if "=" in argument]
            for name, value in [*command.assignments.items(), *pairs]:
                values.setdefault(name, set()).add(value)

        return self.constants | {
            name: min(texts) if len(texts) == 1 else f"${name}" for name, texts in values.items()
        }

    def resolve(self, text: str) -> str:
        """Replaces the variables in an argument that have only one value."""
        for _ in range(3):
            if len(text) < 1000:
                text = _VARIABLE.sub(
                    lambda m: self._values.get(m[1] or m[2] or m[3], m[0])[:1000], text
                )
        return text


def script_of(
    argv: Sequence[str],
    locations: Sequence[FieldPath],
    role: str,
    files: Sequence[File] = (),
    environment: tuple[tuple[str, str], ...] = (),
) -> Script:
    """Returns what a command line runs. ``locations`` has the location of each argument."""
    arguments = shell.unwrap(list(argv))
    program = arguments[0].rpartition("/")[2] if arguments else ""
    options, is_inline = shell.shell_options(arguments) if program in SHELLS else ([], False)
    index = len(options) + (program in SHELLS)
    operand = arguments[index] if index < len(arguments) else ""
    path = operand.strip().removeprefix("exec ")
    file = next((file for file in files if file.path == path), None)
    if is_inline and file is None:
        location = locations[len(argv) - len(arguments) + index]
        commands = shell.parse(operand, environment)
        return Script(role, location, commands or (), program, options, _COMMENT.sub("", operand))

    if file:
        shebang = re.match(r"#! ?(?:\S*/env (?:-S )?)?(?:\S*/)?(\w+)(.*)", file.text)
        if (is_inline or program not in SHELLS) and shebang:
            program = shebang[1]
            options = shebang[2].split()

        if program in SHELLS:
            commands = shell.parse(file.text, environment)
            return Script(
                role, file.location, commands or (), program, options, file.code, is_file=True
            )

    return Script(role, locations[0], [shell.Command(list(argv))])


@dataclass(eq=False)
class Container:
    """A container or init container of a pod template."""

    pod: Pod
    spec: Object
    location: FieldPath

    def __post_init__(self) -> None:
        self.name: str = self.spec["name"]
        self.image: str = self.spec.get("image") or ""
        self.is_init = (
            self.location.path[-2] == "initContainers"
            and self.spec.get("restartPolicy") != "Always"
        )
        self.env: dict[str, Object] = {
            variable["name"]: variable for variable in self.spec.get("env") or []
        }
        self.argv: list[str] = [*(self.spec.get("command") or []), *(self.spec.get("args") or [])]
        name = self.image.partition("@")[0]
        self.tag: str = name.rpartition("/")[2].partition(":")[2]
        self.repository = _DOCKER_HUB.sub("", name.removesuffix(f":{self.tag}"), count=1)
        """Without the host and ``library/`` for an image on Docker Hub."""

    @cached_property
    def version(self) -> tuple[int, ...]:
        """The newest version that the tag may stand for, as three numbers; empty if the tag does not show it."""
        if self.tag == "latest" or not (self.tag or "@" in self.image):
            return (NEWEST,) * 3

        match = re.match(r"v?(\d{1,4}(?:\.\d{1,4})*)(?:-|$)", self.tag)
        if not match:
            return ()

        return (*map(int, match[1].split(".")), NEWEST, NEWEST)[:3]

    @cached_property
    def _imported(self) -> dict[str, str] | None:
        """The variables of ``envFrom``; None if the manifests do not show them. Secrets are never read."""
        variables: dict[str, str] = {}
        for source in self.spec.get("envFrom") or []:
            config_map = self._config_map(value_at(source, "configMapRef.name"))
            if config_map is None:
                return None
            variables |= {
                source.get("prefix", "") + key: text
                for key, text in (config_map.get("data") or {}).items()
            }
        return variables

    def may_define(self, name: str) -> bool:
        """Whether ``env`` or ``envFrom`` may define a variable."""
        return name in self.env or self.may_import(name)

    def may_import(self, name: str) -> bool:
        return self._imported is None or name in self._imported

    def value(self, name: str, default: str = "") -> str | None:
        """Returns the literal value of a variable, ``default`` if it is not set, and None if it is unknown."""
        return self.constants.get(name, None if self.may_define(name) else default)

    @cached_property
    def constants(self) -> dict[str, str]:
        imported = {
            name: text for name, text in (self._imported or {}).items() if name not in self.env
        }
        return imported | {
            name: item.get("value", "")
            for name, item in self.env.items()
            if "valueFrom" not in item
        }

    def env_location(self, name: str) -> FieldPath:
        return (
            self.location / "env" / [variable["name"] for variable in self.spec["env"]].index(name)
        )

    @cached_property
    def mounts(self) -> list[Mount]:
        return [
            Mount(
                normpath(f"/{mount['mountPath'].lstrip('/')}"),
                mount["name"],
                mount.get("subPath") or mount.get("subPathExpr") or "",
                self.pod.volumes.get(mount["name"], {}),
                self.location / "volumeMounts" / index,
            )
            for index, mount in enumerate(self.spec.get("volumeMounts") or [])
        ]

    def mount_of(self, path: str) -> Mount | None:
        """Returns the mount that holds a path; None for the container's own file system."""
        return max(
            (m for m in self.mounts if is_within(path, m.path)),
            key=lambda m: len(m.path),
            default=None,
        )

    @cached_property
    def files(self) -> list[File]:
        """The mounted keys of the ConfigMaps in the manifests."""
        return [file for mount in self.mounts for file in self._files(mount)]

    def _files(self, mount: Mount) -> Iterator[File]:
        config_map = self._config_map(value_at(mount.volume, "configMap.name"))
        if config_map:
            data = config_map.get("data") or {}
            items = mount.volume["configMap"].get("items")
            for key, name in (
                [(item["key"], item["path"]) for item in items]
                if items
                else zip(data, data, strict=True)
            ):
                if key in data and mount.sub_path in {"", name}:
                    path = mount.path if mount.sub_path else f"{mount.path}/{name}"
                    yield File(path, data[key], mount, FieldPath(config_map, ("data", key)))

    def _config_map(self, name: Any) -> Object | None:
        return self.pod.scope.by_name("", "ConfigMap", self.pod.namespace).get(name)

    @cached_property
    def unseen_mounts(self) -> list[Mount]:
        """The mounts of Secrets and ConfigMaps whose files the linter does not have."""
        mounts = [
            mount
            for mount in self.mounts
            if {"configMap", "secret", "projected"} & mount.volume.keys()
        ]
        return [mount for mount in mounts if not any(file.mount is mount for file in self.files)]

    @cached_property
    def scripts(self) -> list[Script]:
        """What its command, probes and hooks run."""
        scripts = [self._script(self.argv, self._locations, "command")] if self.argv else []
        for path, argv in self.handlers.items():
            location = FieldPath(
                self.pod.owner, (*self.location.path, *path, "exec", "command"), self.name
            )
            scripts.append(
                self._script(argv, [location / index for index in range(len(argv))], path[-1])
            )
        return scripts

    @cached_property
    def command_line(self) -> list[tuple[str, FieldPath]]:
        """The arguments of its main program with their locations, whether or not a wrapper or a shell starts it. A
        script counts only if it does nothing else. Variables with a literal value are replaced."""
        script = self.scripts[0] if self.argv else None
        commands = (
            [c for c in script.commands if c.program != "set" and (c.program or c.assignments)]
            if script
            else []
        )
        has_unknowns = any(
            c.assignments or any(re.match(r"\$|\S* .*\$", text) for text in c.argv)
            for c in commands
        )
        if script and script.shell and len(commands) == 1 and not has_unknowns:
            return [(argument, script.at(commands[0])) for argument in commands[0].argv]

        values = [
            REFERENCE.sub(lambda m: self.constants.get(m[1], m[0]), argument)
            for argument in self.argv
        ]
        return list(zip(values, self._locations, strict=True))[
            len(values) - len(shell.unwrap(values)) :
        ]

    @property
    def _locations(self) -> list[FieldPath]:
        return [
            self.location / key / i
            for key in ("command", "args")
            for i in range(len(self.spec.get(key) or []))
        ]

    @cached_property
    def handlers(self) -> dict[tuple[str, ...], list[str]]:
        """The command lines of its exec probes and hooks, by their path."""
        paths = (path for path in _HANDLERS if path[0] in self.spec)
        return {
            path: argv
            for path in paths
            if (argv := value_at(self.spec, ".".join((*path, "exec.command"))))
        }

    def _script(self, argv: list[str], locations: list[FieldPath], role: str) -> Script:
        def as_variable(match: re.Match[str]) -> str:
            name = match[1]
            if not name:
                return "$"
            if name.isupper() and self.may_define(name):
                return f"${{{name}}}"
            return match[0]

        constants = tuple(self.constants.items())
        script = script_of(argv, locations, role, self.files, constants)
        if (
            script.shell
            and not script.is_file
            and role in {"command", *PROBES}
            and REFERENCE.search(script.text)
        ):
            expanded = [REFERENCE.sub(as_variable, argument) for argument in argv]
            script = script_of(expanded, locations, role, (), constants)

        return replace(script, constants=self.constants)

    @cached_property
    def text(self) -> str:
        """Its command lines, variables and mounted files, without comments. Rules search it for any sign that something
        is configured."""
        variables = (
            f"{name}={self.constants.get(name, '')}" for name in {*self.env, *self.constants}
        )
        lines = [" ".join(argv) for argv in (self.argv, *self.handlers.values())]
        return _COMMENT.sub(
            "", "\n".join([*lines, *variables, *(file.code for file in self.files)])
        )


def is_within(path: str, directory: str) -> bool:
    return f"{normpath(path)}/".startswith(f"{directory.rstrip('/')}/")

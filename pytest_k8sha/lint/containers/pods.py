"""Pod templates as the rules read them: each container's image, variables, mounted files and scripts."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from posixpath import normpath
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.containers import is_native_sidecar
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import TEMPLATE_PATHS
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.lint.engine.finding import FieldPath
from pytest_k8sha.models.scripts import shell
from pytest_k8sha.models.scripts.shell import SHELLS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.scripts.shell import Command


PROBES = ("startupProbe", "livenessProbe", "readinessProbe")
NEWEST = 9999
"""Stands for the part of a version that a tag such as ``8.0`` or ``latest`` leaves open."""
REFERENCE = re.compile(r"\$\$|\$\(([A-Za-z_]\w*)\)")
"""What Kubernetes replaces in commands and variables."""

_HANDLERS = (*((probe,) for probe in PROBES), ("lifecycle", "postStart"), ("lifecycle", "preStop"))
_DOCKER_HUB = re.compile(
    r"(?:(?:index\.|registry-1\.)?docker\.io/|mirror\.gcr\.io/|public\.ecr\.aws/docker/)?(?:library/)?"
)
# Matches $NAME, ${NAME} and $(NAME).
_VARIABLE = re.compile(r"\$(?:(\w+)|\{(\w+)\}|\((\w+)\))")
_COMMENT = re.compile(r"^[ \t]*#.*", re.MULTILINE)
# Matches "#!/bin/sh -e" and "#!/usr/bin/env bash", and captures the program and its options.
_SHEBANG = re.compile(r"#! ?(?:\S*/env (?:-S )?)?(?:\S*/)?(\w+)(.*)")
_EPHEMERAL = frozenset({"emptyDir", "ephemeral", "configMap", "secret", "projected", "downwardAPI"})


class Scope:
    """The objects that are deployed together, in which a lint rule looks up what its object refers to::

        def has_service(cache, scope):
            metadata = cache["metadata"]
            return metadata["name"] in scope.by_name("", "Service", metadata["namespace"])

    ``objects`` lists them by API group and kind. ``anywhere`` also lists those of the files that are linted separately,
    because some of them define the same object.
    """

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
            index: dict[str, dict[str, Object]] = {}
            for obj in self.objects(group, kind):
                metadata = obj["metadata"]
                in_namespace = index.setdefault(metadata.get("namespace", ""), {})
                in_namespace[metadata["name"]] = obj
            self._indexes[group, kind] = index
        return self._indexes[group, kind].get(namespace, {})

    @cached_property
    def pods(self) -> list[Pod]:
        """The pod template of each object that has one."""
        return [
            Pod(FieldPath(obj, path), self)
            for key, path in TEMPLATE_PATHS.items()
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
        return covers(selector, self.labels)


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
        """Returns the location of one of its commands."""
        if self.shell:
            return self.location.at_line(command.line)
        return self.location

    def runs(self, *programs: str) -> list[Command]:
        """Returns the commands that run one of these programs."""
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
        """The value of each variable. One that the script sets to several values stands for itself."""
        assigned: dict[str, set[str]] = {}
        for command in self.commands:
            for name, value in _assignments_of(command):
                assigned.setdefault(name, set()).add(value)

        values = dict(self.constants)
        for name, texts in assigned.items():
            values[name] = texts.pop() if len(texts) == 1 else f"${name}"
        return values

    def resolve(self, text: str) -> str:
        """Replaces the variables in an argument that have only one value."""
        # A value may refer to further variables. The limits stop one that refers to itself.
        for _ in range(3):
            if len(text) < 1000:
                text = _VARIABLE.sub(
                    lambda m: self._values.get(m[1] or m[2] or m[3], m[0])[:1000], text
                )
        return text


def _assignments_of(command: Command) -> Iterator[tuple[str, str]]:
    """Yields the name and value of each variable that a command sets, also as in ``export NAME=value``."""
    yield from command.assignments.items()

    if command.program in {"export", "local", "readonly"}:
        for argument in command.argv[1:]:
            name, equals, value = argument.partition("=")
            if equals:
                yield name, value


def script_of(
    argv: Sequence[str],
    locations: Sequence[FieldPath],
    role: str,
    files: Sequence[File] = (),
    environment: tuple[tuple[str, str], ...] = (),
) -> Script:
    """Returns what a command line runs: the script of ``sh -c``, a mounted shell script, or else the command itself.
    ``locations`` has the location of each argument."""
    arguments = shell.unwrap(list(argv))
    program = arguments[0].rpartition("/")[2] if arguments else ""

    # What runs is the first argument after the options of a shell, or else the program itself.
    options: list[str] = []
    is_inline = False
    index = 0
    if program in SHELLS:
        options, is_inline = shell.shell_options(arguments)
        index = len(options) + 1

    operand = arguments[index] if index < len(arguments) else ""
    path = operand.strip().removeprefix("exec ")
    file = next((file for file in files if file.path == path), None)
    if is_inline and file is None:
        wrappers = len(argv) - len(arguments)
        commands = shell.parse(operand, environment) or ()
        text = _COMMENT.sub("", operand)
        return Script(role, locations[wrappers + index], commands, program, options, text)

    if file:
        # `sh FILE` ignores the first line of the file. `FILE` and `sh -c FILE` do not.
        shebang = _SHEBANG.match(file.text)
        if shebang and (is_inline or program not in SHELLS):
            program = shebang[1]
            options = shebang[2].split()

        if program in SHELLS:
            commands = shell.parse(file.text, environment) or ()
            return Script(role, file.location, commands, program, options, file.code, is_file=True)

    return Script(role, locations[0], [shell.Command(list(argv))])


@dataclass(eq=False)
class Container:
    """A container or init container of a pod template.

    A lint rule for images is called with each::

        @lint_rule(NO_PASSWORD, images=["example/cache"])
        def password(container):
            if not container.may_define("CACHE_PASSWORD"):
                yield NO_PASSWORD.failed("no-password", container.location / "env", "it has no password")
    """

    pod: Pod
    spec: Object
    location: FieldPath

    def __post_init__(self) -> None:
        self.name: str = self.spec["name"]
        self.image: str = self.spec.get("image") or ""
        in_init_containers = self.location.path[-2] == "initContainers"
        self.is_init = in_init_containers and not is_native_sidecar(self.spec)
        self.env: dict[str, Object] = {
            variable["name"]: variable for variable in self.spec.get("env") or []
        }
        self.argv: list[str] = command_line(self.spec)
        image = split_image(self.image)
        self.tag: str = image.tag
        self.repository = _DOCKER_HUB.sub("", image.repository, count=1)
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
        """Whether ``envFrom`` may define a variable. True for any name if the manifests do not show its sources."""
        return self._imported is None or name in self._imported

    def value(self, name: str, default: str = "") -> str | None:
        """Returns the literal value of a variable, ``default`` if it is not set, and None if it is unknown."""
        return self.constants.get(name, None if self.may_define(name) else default)

    @cached_property
    def constants(self) -> dict[str, str]:
        """The variables whose literal value the manifests show. ``env`` overrides ``envFrom``."""
        imported = {
            name: text for name, text in (self._imported or {}).items() if name not in self.env
        }
        return imported | {
            name: item.get("value", "")
            for name, item in self.env.items()
            if "valueFrom" not in item
        }

    def env_location(self, name: str) -> FieldPath:
        """Returns the location of a variable, which must be in ``env``."""
        names = [variable["name"] for variable in self.spec["env"]]
        return self.location / "env" / names.index(name)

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
        if not config_map:
            return

        data = config_map.get("data") or {}
        items = mount.volume["configMap"].get("items")
        if not items:
            items = [{"key": key, "path": key} for key in data]

        for item in items:
            key = item["key"]
            name = item["path"]
            if key in data and mount.sub_path in {"", name}:
                path = mount.path if mount.sub_path else f"{mount.path}/{name}"
                yield File(path, data[key], mount, FieldPath(config_map, ("data", key)))

    def _config_map(self, name: Any) -> Object | None:
        return self.pod.scope.by_name("", "ConfigMap", self.pod.namespace).get(name)

    @cached_property
    def unseen_mounts(self) -> list[Mount]:
        """The mounts of Secrets and ConfigMaps whose files the linter does not have."""
        unseen = []
        for mount in self.mounts:
            holds_files = {"configMap", "secret", "projected"} & mount.volume.keys()
            if holds_files and not any(file.mount is mount for file in self.files):
                unseen.append(mount)
        return unseen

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
        if not self.argv:
            return []

        script = self.scripts[0]
        command = _only_command(script) if script.shell else None
        if command:
            return [(argument, script.at(command)) for argument in command.argv]

        values = [REFERENCE.sub(self._value_of_reference, argument) for argument in self.argv]
        wrappers = len(values) - len(shell.unwrap(values))
        return list(zip(values, self._locations, strict=True))[wrappers:]

    def _value_of_reference(self, reference: re.Match[str]) -> str:
        return self.constants.get(reference[1], reference[0])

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
        handlers: dict[tuple[str, ...], list[str]] = {}
        for path in _HANDLERS:
            if path[0] in self.spec:
                argv = value_at(self.spec, ".".join((*path, "exec.command")))
                if argv:
                    handlers[path] = argv
        return handlers

    def _script(self, argv: list[str], locations: list[FieldPath], role: str) -> Script:
        """Returns what a command line runs, after Kubernetes has expanded its ``$(NAME)`` and ``$$``."""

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
            # To the shell, $(NAME) would be a command substitution. It is parsed as the variable ${NAME} instead.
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


def _only_command(script: Script) -> Command | None:
    """Returns the command of a script that runs nothing else, apart from ``set``, if all its arguments are known."""
    commands = []
    for command in script.commands:
        if command.program != "set" and (command.program or command.assignments):
            commands.append(command)
    if len(commands) != 1:
        return None

    (command,) = commands
    has_unknown_value = any(re.match(r"\$|\S* .*\$", argument) for argument in command.argv)
    if command.assignments or has_unknown_value:
        return None
    return command


def is_within(path: str, directory: str) -> bool:
    """Whether a path is the directory, or is below it."""
    return f"{normpath(path)}/".startswith(f"{directory.rstrip('/')}/")

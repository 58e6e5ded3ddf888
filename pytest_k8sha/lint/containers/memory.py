"""Compares the memory that a runtime is configured to use with the limit of its container.

This module knows the language runtimes. A system reports the settings of its server through `above_limit`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes import limit_ranges, quantity
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.pod_resources import container_limit, written_quantities
from pytest_k8sha.lint.containers.settings import setting
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.containers.pods import Container

CODE = "memory-above-limit"
MEMORY = Rule(
    "LNT-124",
    "error",
    "A memory setting of a runtime or a server that does not fit the limit of its container",
    "The container starts, and is killed when the program uses the memory that its settings allow. The rule reads the "
    "heap size of the JVM and Node.js, `GOMEMLIMIT`, `DOTNET_GCHeapHardLimit`, and the main memory setting of "
    "memcached, Redis, Valkey, PostgreSQL, MySQL, MariaDB and MongoDB. It reports a setting that takes the whole "
    "limit or more, but `GOMEMLIMIT` may equal the limit. It does not read `-Xms`, `-XX:MaxRAM` or a size that "
    "refers to a variable, and only the last heap size of a command. The finding does not count as broken.",
    "lower the setting, or raise the limit",
    not_broken=(CODE,),
)
MIB = 2**20

_SIZE = re.compile(r"([0-9]{1,15}(?:\.[0-9]{1,9})?) ?(?:([kmgt])i?)?(b?)", re.IGNORECASE)
_JVM_OVERRIDE = "_JAVA_OPTIONS"
_JVM_DEFAULTS = ("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS")
"""The variables that the JVM reads before its command line."""
_JAVA_COMMAND = re.compile(
    r"(?<![^\s/])java((?:[\s\\]+(?:(?:-cp|-classpath|--class-path) |-)[^\s\\]+)+)"
)
"""Captures the options of ``java``. What follows the main class or the JAR file is for the program."""
_JVM_HEAP = re.compile(r"(?<![\w-])(-Xmx|-XX:MaxHeapSize)=?(\S+)")
_HEAP_OPTIONS = (
    (_JVM_HEAP, 1),
    (re.compile(r"(?<![\w-])(--max[-_]old[-_]space[-_]size)[= ](\S+)"), MIB),
)
"""The options of the JVM and of Node.js, each with the unit of a plain number."""
_HEAP_SHARE = re.compile(r"-XX:MaxRAMPercentage=100\b")
_OPTIONS_VARIABLE = re.compile(r"OPT|ARG|FLAG|HEAP|MEM|JVM|JAVA")
_SIZE_VARIABLE = re.compile(r"(^|_)(HEAP_?SIZE|MAX_HEAP|HEAP_MAX(_+SIZE)?|XMX|MAXIMUM_MEMORY)$")
_OTHER_PROCESS = re.compile(r"EXECUTOR|DRIVER|AGENT|TASK|JOB|CLIENT|RUNNER|BUILD|MAVEN|GRADLE")
"""Matches the variables that a program passes on, often to another pod."""
_OPTIONS_FILE = re.compile(r"/jvm[\w-]*\.(options|config)(\.d/[^/]+)?$")


class MemorySetting(NamedTuple):
    """A setting with which a program may use ``size`` bytes."""

    name: str
    size: float
    at: FieldPath


def size_of(text: str, unit: int = 1, short_base: int = 1024) -> float:
    """Returns the bytes of a size such as ``512m`` or ``2GiB``; 0 if it is none.

    ``unit`` is that of a plain number. ``short_base`` is what ``k`` means without a ``b``.
    """
    match = _SIZE.fullmatch(text.strip("\"'; "))
    if not match:
        return 0

    number, prefix, byte = match.groups()
    if prefix:
        base = 1024 if byte else short_base
        unit = base ** ("kmgt".index(prefix.lower()) + 1)
    elif byte:
        unit = 1
    return float(number) * unit


def limit_of(container: Container) -> float:
    """Returns the memory limit of a container, its LimitRange or its pod in bytes; 0 if there is none."""
    pod = container.pod
    spec = container.spec
    if "memory" not in written_quantities(spec, "limits"):
        ranges = pod.scope.by_name("", "LimitRange", pod.namespace)
        spec = limit_ranges.with_defaults(spec, limit_ranges.container_defaults(ranges.values()))

    limit = container_limit(pod.spec, spec, "memory")
    if not limit or not quantity.is_quantity(limit):
        return 0
    return float(quantity.parse(limit))


def above_limit(container: Container, found: MemorySetting, share: float) -> Iterator[Finding]:
    """Reports a setting that leaves nothing of the limit. ``share`` is the part of the limit that it should have."""
    limit = limit_of(container)
    if not limit or found.size < limit or container.is_init:
        return

    message = (
        f"{found.name} allows {found.size / MIB:.0f} MiB, and the memory limit is {limit / MIB:.0f} MiB, so the "
        "container is killed before the program reaches its own limit"
    )
    remedy = (
        f"raise the memory limit to {found.size / share / MIB:.0f}Mi; or, if the program needs less, lower "
        f"{found.name} to {limit * share / MIB:.0f} MiB"
    )
    yield MEMORY.failed(f"{CODE}:{container.name}", found.at, message, remedy)


def server_setting(
    container: Container,
    images: str,
    *names: str,
    files: str = "",
    unit: int = 1,
    short_base: int = 1024,
) -> MemorySetting | None:
    """Returns a size from the command line or the configuration files of a server.

    ``images`` is a pattern for the last part of its repository, which mirrors keep. ``files`` is one for the paths of
    the files that it reads without being told to.
    """
    if not re.fullmatch(images, program_of(container.spec)):
        return None

    # A sidecar often has the image and the files of the server, and a small limit.
    for other in container.pod.containers:
        is_sibling = other.image == container.image and not other.is_init
        if is_sibling and _has_more_memory(other, container):
            return None

    read = [file for file in container.files if files and re.search(files, file.path)]
    found = setting(container, *names, files=() if container.pod.is_job else read)
    if found is None:
        return None
    return MemorySetting(names[0], size_of(found.value, unit, short_base), found.at)


def _has_more_memory(container: Container, other: Container) -> bool:
    limit = limit_of(container)
    return container is not other and (not limit or limit > limit_of(other))


@lint_rule(MEMORY, images=ALL_IMAGES)
def runtime_memory(container: Container) -> Iterator[Finding]:
    """Reports the heap of the JVM, Node.js, Go or .NET, and the cache of memcached."""
    # Which of several settings wins usually depends on the start script. Then only the smallest is certain.
    smallest = min(_runtime_settings(container), key=lambda each: each.size, default=None)
    found = _overriding_jvm_heap(container) or smallest
    if found is None:
        return

    # Charts give the same variables to all containers of a pod. They are meant for the largest.
    for other in container.pod.containers:
        if not other.is_init and _has_more_memory(other, container):
            if any(each[:2] == found[:2] for each in _runtime_settings(other)):
                return

    yield from above_limit(container, found, share=0.75)


def _overriding_jvm_heap(container: Container) -> MemorySetting | None:
    """Returns the heap size in ``_JAVA_OPTIONS``, which the JVM reads after all its other options."""
    scripts = [*container.argv, *(file.code for file in container.files)]
    if any(re.search(rf"\b{_JVM_OVERRIDE}\b", script) for script in scripts):
        return None  # the script may change the variable

    # A percentage does not override a size.
    options = str(container.constants.get(_JVM_OVERRIDE, ""))
    if not _JVM_HEAP.search(options):
        return None
    return next(_in_variable(container, _JVM_OVERRIDE, options), None)


def _has_no_effect(container: Container, variable: str) -> bool:
    """Whether ``java`` does not read the heap size in a variable, or its command line overrides it."""
    if variable not in _JVM_DEFAULTS:
        return _is_for_missing_script(container, variable)

    command = " ".join(container.argv)
    if variable in command:
        return False  # the command may repeat the variable after its own options
    return any(_JVM_HEAP.search(options) for options in _JAVA_COMMAND.findall(command))


def _is_for_missing_script(container: Container, variable: str) -> bool:
    """Whether a container runs ``java`` directly, so that no start script reads a variable such as JAVA_OPTS."""
    program = container.argv[0] if container.spec.get("command") else ""
    if program.rpartition("/")[2] != "java" or variable == _JVM_OVERRIDE:
        return False

    texts = [*container.argv, *container.constants.values()]
    return not any(variable in str(text) for text in texts)


def _runtime_settings(container: Container) -> Iterator[MemorySetting]:
    for name, value in container.constants.items():
        if not _has_no_effect(container, name):
            yield from _in_variable(container, name, str(value))

    if container.argv:
        field = "args" if container.spec.get("args") else "command"
        # The value of an option, as in --worker-options=-Xmx4g, is for another process.
        own = [word for word in container.argv if not re.match(r"[\w.-]+=[\"']?-", word)]
        yield from _in_options(container, " ".join(own), container.location / field)

    for file in container.files:
        if _OPTIONS_FILE.search(file.path):
            yield from _in_options(container, file.code, file.location)

    cache = server_setting(container, "memcached", "memory-limit", "m", unit=MIB)
    if cache:
        yield cache._replace(name="the option -m")


def _in_variable(container: Container, name: str, value: str) -> Iterator[MemorySetting]:
    upper = name.upper()
    if not _OPTIONS_VARIABLE.search(upper) and not upper.endswith("XMX"):
        return
    if _OTHER_PROCESS.search(upper):
        return

    at = container.env_location(name) if name in container.env else container.location / "envFrom"
    if name == "GOMEMLIMIT":
        # It covers all memory of the runtime, so it is commonly set to the limit itself.
        if size_of(value) > limit_of(container):
            yield MemorySetting(name, size_of(value), at)
    elif name in {"DOTNET_GCHeapHardLimit", "COMPlus_GCHeapHardLimit"}:
        if re.fullmatch("(0x)?[0-9a-f]{1,16}", value.lower()):
            yield MemorySetting(f"{name} (hexadecimal)", int(value, 16), at)
    elif name == "MEMCACHED_CACHE_SIZE":
        yield MemorySetting(name, size_of(value, MIB), at)
    elif _SIZE_VARIABLE.search(upper) and size_of(value):
        is_in_mib = size_of(value) < MIB  # no heap has so few bytes
        yield MemorySetting(name, size_of(value, MIB if is_in_mib else 1), at)
    else:
        for found in _in_options(container, value, at):
            yield found._replace(name=f"{found.name} in {name}")


def _in_options(container: Container, text: str, at: FieldPath) -> Iterator[MemorySetting]:
    """Yields the heap size in a list of options. One that comes from a variable has the size 0."""
    for pattern, unit in _HEAP_OPTIONS:
        matches = pattern.findall(text)
        if matches:
            name, value = matches[-1]  # the last one wins
            yield MemorySetting(name, size_of(value, unit), at)
            return

    if _HEAP_SHARE.search(text):
        yield MemorySetting("-XX:MaxRAMPercentage", limit_of(container), at)

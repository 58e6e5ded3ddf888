"""Rules for I/O, block device, DNS, HTTP and JVM faults."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from pytest_k8sha.lint.chaos.chaos_mesh import legacy, path_patterns, timing
from pytest_k8sha.lint.chaos.chaos_mesh.network import NO_BLOCK, STRAY
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, string_at, strings_at
from pytest_k8sha.lint.engine.finding import Report, Rule
from pytest_k8sha.lint.engine.structure import short

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

ERRNO = Rule(
    "CHL-510",
    "error",
    "An IO fault without an error number",
    "errno 0 means success: nothing fails. The webhook rejects it.",
    "write errno, such as 5 (EIO), 28 (ENOSPC) or 30 (EROFS)",
)
VOLUME = Rule(
    "CHL-511",
    "error",
    "A volumePath that is not an absolute path",
    "volumePath is where the volume is mounted in the container. If it is not a mount point, the fault is never "
    "injected, and deleting the experiment hangs.",
    "write the mountPath of a volume of the container",
)
OUTSIDE = Rule(
    "CHL-512",
    "error",
    "A path outside volumePath",
    "The fault affects only files below volumePath. path is a pattern for the full path of a file, in which * does not "
    "match a slash. If it matches no such file, nothing is injected.",
    "write a pattern below volumePath, such as /data/**/*, or leave path out for every file",
)
PERCENT = Rule(
    "CHL-513",
    "error",
    "A percentage of calls that is not from 1 to 100",
    "Zero is admitted and injects nothing; less than zero or more than 100 is rejected.",
    "write a percentage from 1 to 100",
)
METHOD = Rule(
    "CHL-514",
    "error",
    "An IO method that does not exist",
    "methods are names of file system calls, in lowercase or uppercase; an unknown name never matches.",
    "write names such as read, write, open, fsync",
)
GLOB = Rule(
    "CHL-516",
    "error",
    "A path that is not a valid pattern",
    "** must be a whole path segment, and brackets must be closed. An invalid pattern is ignored, and every file is "
    "affected.",
    "write a valid pattern, such as /data/**/*.ibd",
)
MISTAKE = Rule(
    "CHL-515",
    "error",
    "An incomplete mistake block",
    "mistake needs filling, maxOccurrences and maxLength; without one of them no byte is changed.",
    "write filling: zero or random, maxOccurrences and maxLength",
)
WILDCARD = Rule(
    "CHL-540",
    "error",
    "A DNS pattern that is not valid",
    "The wildcard * is allowed only at the end of a pattern; ? matches one character. A URL is not a DNS name.",
    "write the names in full, or move * to the end",
)
EVERY_NAME = Rule(
    "CHL-541",
    "warning",
    "A DNSChaos for every name",
    "Without patterns, every lookup fails, including those that probes, sidecars and Kubernetes API clients need.",
    "write patterns",
)
NO_FAULT = Rule(
    "CHL-550",
    "error",
    "An HTTPChaos without a fault",
    "Without abort: true, delay, replace or patch it is admitted, reported as injected, and changes nothing.",
    "write abort: true, delay, replace or patch",
)
PORT = Rule(
    "CHL-551",
    "error",
    "An HTTPChaos without a port",
    "port is the port of the container, from 1 to 65535.",
    "write the port that the container listens on",
)
OTHER_SIDE = Rule(
    "CHL-552",
    "error",
    "A field that does not apply to the HTTPChaos target",
    "code and response_headers describe a response: with target: Request they are not known yet. A request has no code "
    "to replace, and a response has no path, method or query.",
    "write target: Response, or remove the field",
)
HTTP_METHOD = Rule(
    "CHL-553",
    "error",
    "An HTTP method that does not exist",
    "Methods are case-sensitive and uppercase; the webhook rejects any other method for requests.",
    "write GET, POST, PUT, DELETE, PATCH, HEAD, OPTIONS, TRACE or CONNECT",
)
BODY = Rule(
    "CHL-554",
    "error",
    "A patch of the body that cannot be applied",
    "patch.body.type must be JSON, and its value must parse as JSON.",
    "write type: JSON and a value in JSON",
)
PAIR = Rule(
    "CHL-555",
    "error",
    "A header or query that is not a pair",
    "patch.headers and patch.queries are lists of pairs [name, value].",
    "write [name, value]",
)
ABORT_FIRST = Rule(
    "CHL-556",
    "warning",
    "Other faults combined with abort: true",
    "abort ends the exchange; delay, replace and patch then have little or no effect.",
    "write two experiments",
)
BLOCK_LATENCY = Rule(
    "CHL-570",
    "error",
    "A BlockChaos without latency",
    "Without delay.latency nothing is injected.",
    "write delay.latency",
)
JVM_NEEDS = Rule(
    "CHL-580",
    "error",
    "A JVMChaos whose action lacks a field",
    "Each action needs its own fields; without them the object is rejected, or injects nothing.",
    "write the fields that the action needs",
)
JVM_EITHER = Rule(
    "CHL-581",
    "error",
    "A JVMChaos with two values where one is needed",
    "stress takes cpuCount or memType, mysql takes exception or latency, not both.",
    "write two experiments",
)

IO_METHODS = frozenset(
    """lookup forget getattr setattr readlink mknod mkdir unlink rmdir symlink rename link open read write flush release
    fsync opendir readdir releasedir fsyncdir statfs setxattr getxattr listxattr removexattr access create getlk setlk
    bmap""".split()  # noqa: SIM905
)
HTTP_METHODS = frozenset(
    ["GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS", "TRACE", "CONNECT"]
)
IO_BLOCKS = {"latency": "delay", "fault": "errno", "attrOverride": "attr", "mistake": "mistake"}
"""The field that each action of an IOChaos needs."""
_NOT_FOR_HTTP_TARGET: dict[str, tuple[str, ...]] = {
    "Request": ("code", "response_headers", "replace.code"),
    "Response": ("replace.path", "replace.method", "replace.queries", "patch.queries"),
}
"""The fields that do not apply to each ``target`` of an HTTPChaos."""
JVM_FIELDS = {
    "latency": ("class", "method", "latency"),
    "return": ("class", "method", "returnValue"),
    "exception": ("class", "method", "exception"),
    "ruleData": ("ruleData",),
    "mysql": ("mysqlConnectorVersion",),
}
"""The fields that each action of a JVMChaos needs."""
_JVM_ALTERNATIVES = {"stress": ("cpuCount", "memType"), "mysql": ("exception", "latency")}
"""The actions of a JVMChaos that need exactly one of two fields."""


def io(subject: Subject) -> None:
    """Lints an IOChaos."""
    report = subject.report
    spec = subject.spec
    action = subject.action
    # `legacy` reports the names of 1.x. Their blocks are checked as those of the 2.x action.
    action = legacy.IO_ACTIONS.get(action, action)
    needed = IO_BLOCKS.get(action)
    for other, name in IO_BLOCKS.items():
        node = spec.get(name)
        if needed and other != action and node is not None:
            report.add(STRAY, node, f"it does not belong to action {action}", key=True)

    if action == "fault" and (spec.get("errno") is None or spec.number("errno") == 0):
        report.add(ERRNO, spec.get("errno") or spec.get("action"), "errno is missing or 0")
    elif needed and action != "fault" and _is_blank(spec.get(needed)):
        report.add(NO_BLOCK, spec.get("action"), f"action {action} needs a non-empty {needed!r}")

    length = timing.parsed(report, spec.get("delay"))
    if length is not None and length <= 0:
        report.add(NO_BLOCK, spec.get("delay"), "a delay of zero or less delays nothing")

    _check_io_paths(subject)
    percent = spec.number("percent")
    if percent is not None and not 1 <= percent <= 100:
        report.add(PERCENT, spec.get("percent"), f"{percent} is not from 1 to 100")

    for node in strings_at(spec, "methods"):
        if node.value.lower() not in IO_METHODS:
            report.add(METHOD, node, f"{short(node.value)!r} is not a file system call")

    mistake = spec.get("mistake")
    if mistake and isinstance(mistake.value, dict):
        missing = ", ".join(
            n for n in ("filling", "maxOccurrences", "maxLength") if mistake.get(n) is None
        )
        if missing:
            report.add(MISTAKE, mistake, f"{missing} missing", key=True)


def _is_blank(node: Node | None) -> bool:
    """Whether a block is missing or contains no value. The API server accepts such a block, and it has no effect."""
    return node is None or all(
        below.value is None or isinstance(below.value, dict | list) for below in node.walk()
    )


def _check_io_paths(subject: Subject) -> None:
    """Reports a ``volumePath`` or ``path`` of an IOChaos that matches no file, or every file by mistake."""
    report = subject.report
    volume = string_at(subject.spec, "volumePath")
    path = string_at(subject.spec, "path")
    if volume is None:
        return
    if not volume.value.startswith("/"):
        report.add(VOLUME, volume, f"{short(volume.value)!r} does not begin with /")
        return
    # An empty path means every file.
    if path is None or not path.value:
        return
    if not path_patterns.is_valid(path.value):
        report.add(
            GLOB, path, f"{short(path.value)!r} is not a valid pattern, so every file is affected"
        )
    elif not path_patterns.reaches_below(path.value, volume.value):
        report.add(
            OUTSIDE, path, f"{short(path.value)!r} matches no file below {short(volume.value)!r}"
        )


def dns(subject: Subject) -> None:
    """Lints a DNSChaos."""
    report = subject.report
    spec = subject.spec
    patterns = spec.get("patterns")
    if patterns is None or not patterns.value:
        # `legacy` reports the scope of 1.x, and says the same.
        if "scope" not in spec.entries:
            report.add(EVERY_NAME, patterns or spec, "every name is affected", key=True)
        return

    for node in strings_at(spec, "patterns"):
        if "*" in node.value[:-1]:
            report.add(WILDCARD, node, f"{short(node.value)!r} has a * before its end")
        elif "/" in node.value or ":" in node.value or " " in node.value or not node.value:
            report.add(WILDCARD, node, f"{short(node.value)!r} is not a DNS name")


def http(subject: Subject) -> None:
    """Lints an HTTPChaos."""
    report = subject.report
    spec = subject.spec
    abort = spec.get("abort")
    aborts = abort is not None and abort.value is not False
    changes = [n for n in ("delay", "replace", "patch") if not _is_blank(spec.get(n))]
    # The rule for the `action: abort` of 1.x may have explained the missing fault already.
    is_excused = (id(spec), "abort") in report.excused
    if not aborts and not changes and not is_excused:
        report.add(NO_FAULT, abort or spec.get("target") or spec, "it changes nothing")
    if aborts and changes:
        report.add(ABORT_FIRST, spec.get(changes[0]), "abort: true takes precedence", key=True)

    port = spec.get("port")
    port_number = spec.number("port")
    is_out_of_range = port_number is not None and not 1 <= port_number <= 65535
    if port is None or is_out_of_range:
        report.add(
            PORT, port or spec.get("target") or spec, "port is missing or not from 1 to 65535"
        )

    length = timing.parsed(report, spec.get("delay"))
    if length is not None and length <= 0:
        report.add(NO_FAULT, spec.get("delay"), "a delay of zero or less delays nothing")

    for name in _NOT_FOR_HTTP_TARGET.get(spec.text("target") or "", ()):
        node = spec.get(*name.split("."))
        if node is not None:
            report.add(OTHER_SIDE, node, f"target is {spec.text('target')}", key=True)

    for node in (string_at(spec, "method"), string_at(spec, "replace", "method")):
        if node and node.value and node.value not in HTTP_METHODS:
            report.add(HTTP_METHOD, node, f"{short(node.value)!r} is not an HTTP method")

    _check_http_patch(report, spec)


def _check_http_patch(report: Report, spec: Node) -> None:
    kind = string_at(spec, "patch", "body", "type")
    value = string_at(spec, "patch", "body", "value")
    if kind and kind.value != "JSON":
        report.add(BODY, kind, f"{short(kind.value)!r} is not JSON")
    elif value:
        try:
            json.loads(value.value)
        except ValueError, RecursionError:
            report.add(BODY, value, "it does not parse as JSON")

    for name in ("headers", "queries"):
        for row in spec.members_at("patch", name):
            if isinstance(row.value, list) and len(row.value) != 2:
                report.add(PAIR, row, f"{len(row.value)} values instead of a name and a value")


def block(subject: Subject) -> None:
    """Lints a BlockChaos."""
    report = subject.report
    spec = subject.spec
    if spec.get("delay") is None:
        if subject.action == "delay":
            report.add(NO_BLOCK, spec.get("action"), "action delay needs the block 'delay'")
        return

    latency = spec.get("delay", "latency")
    length = timing.parsed(report, latency)
    timing.parsed(report, spec.get("delay", "jitter"))
    if latency is None or (length is not None and length <= 0):
        report.add(
            BLOCK_LATENCY,
            latency or spec.get("delay"),
            "there is no latency above zero",
            key=latency is None,
        )


def jvm(subject: Subject) -> None:
    """Lints a JVMChaos."""
    report = subject.report
    spec = subject.spec
    action = subject.action
    action_node = spec.get("action")
    missing = [name for name in JVM_FIELDS.get(action, ()) if spec.get(name) is None]
    # A spec with flags is for 1.x, which `legacy` reports.
    if missing and "flags" not in spec.entries:
        report.add(JVM_NEEDS, action_node, f"action {action} needs {', '.join(missing)}")

    alternatives = _JVM_ALTERNATIVES.get(action)
    if alternatives is not None:
        given = [name for name in alternatives if spec.get(name) is not None]
        if not given:
            report.add(JVM_NEEDS, action_node, f"action {action} needs {' or '.join(alternatives)}")
        elif len(given) == 2:
            report.add(
                JVM_EITHER,
                spec.get(given[1]),
                f"action {action} takes {' or '.join(alternatives)}",
                key=True,
            )

    for name, values in {"memType": ("stack", "heap"), "mysqlConnectorVersion": ("5", "8")}.items():
        text = spec.text(name)
        if text is not None and text not in values:
            report.add(
                JVM_NEEDS, spec.get(name), f"{short(text)!r} is neither {' nor '.join(values)}"
            )

    used = {*JVM_FIELDS.get(action, ()), *(alternatives or ())}
    for name in ("latency", "cpuCount"):
        number = spec.number(name)
        if name in used and number is not None and number <= 0:
            report.add(JVM_NEEDS, spec.get(name), f"{name} of {number} does nothing")

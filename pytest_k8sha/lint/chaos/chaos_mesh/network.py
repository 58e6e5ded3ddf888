"""Rules for NetworkChaos, whose webhook misses most errors."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.number_text import parse_number
from pytest_k8sha.experiments.faults.chaos_mesh import value_formats
from pytest_k8sha.lint.chaos.chaos_mesh import timing
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, string_at, strings_at
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.engine.structure import short
from pytest_k8sha.lint.engine.text_edits import replaced

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report

NO_BLOCK = Rule(
    "CHL-401",
    "error",
    "An action without its required block",
    "The webhook does not check the block of the action: the object is admitted, never injects, and then cannot be "
    "deleted, because deleting it must apply it first.",
    "write the block of the action",
)
STRAY = Rule(
    "CHL-402",
    "error",
    "A block that does not belong to the action",
    "Chaos Mesh may apply or ignore an extra block; the action does not select the blocks. `action: delay` with a "
    "`loss:` block does both.",
    "remove the block, or write action: netem to combine several",
)
RATE = Rule(
    "CHL-403",
    "error",
    "The action rate",
    "NetworkChaos has no action rate; a rate block belongs to action: netem.",
    "write action: netem and keep the rate block",
    fix="writes action: netem",
)
DIRECTION = Rule(
    "CHL-404",
    "error",
    "direction: from or both without target",
    "Every action except partition needs a target to identify the incoming packets; the webhook rejects the object "
    "otherwise.",
    "write target, or direction: to",
)
EXTERNAL = Rule(
    "CHL-405",
    "error",
    "externalTargets with direction: from or both",
    "No fault can be injected at an address outside the cluster; the webhook rejects this for every action except "
    "partition.",
    "write direction: to",
)
ALONE = Rule(
    "CHL-406",
    "warning",
    "A partition from all peers",
    "Without target and externalTargets a partition drops all traffic of the pods, probes and DNS included. "
    "Even in one direction it breaks TCP connections in both, because the replies are dropped.",
    "write target, or allow this rule in a comment if you intend to block all traffic",
)
BAD_RATE = Rule(
    "CHL-407",
    "error",
    "A rate that does not parse",
    "A rate is a whole number above zero with bit, kbit, mbit, gbit, tbit or bps, kbps, mbps, gbps, tbps.",
    "write a rate such as 1mbps",
)
PERCENT = Rule(
    "CHL-408",
    "error",
    "A percentage that is not a number from 0 to 100",
    "loss, duplicate, corrupt, reorder and correlation are numbers from 0 to 100, written as strings without a percent "
    "sign.",
    'write a number such as "25"',
)
NOTHING = Rule(
    "CHL-409",
    "error",
    "A fault of zero",
    "It is admitted, reported as injected, and changes nothing.",
    "write a value above zero",
)
ADDRESS = Rule(
    "CHL-410",
    "error",
    "An external target that is not an address",
    "An external target is an IPv4 address, a CIDR or a host name, optionally with a port, but without a scheme or a "
    "path.",
    "write the host or the address alone",
)
DEVICE = Rule(
    "CHL-411",
    "warning",
    "targetDevice without target",
    "targetDevice names a network device of the target pods; without target it has no effect.",
    "remove targetDevice, or write target",
)
SELF = Rule(
    "CHL-412",
    "note",
    "The target is the same as the selector",
    "The fault is between these pods, such as the members of one database; other services reach them as before.",
    "select the other service in target, if that is what you intend",
)
JITTER = Rule(
    "CHL-413",
    "warning",
    "A jitter above the latency",
    "Delays below zero count as zero: the mean delay differs from the configured latency.",
    "write a jitter of at most the latency",
)
NO_GAP = Rule(
    "CHL-414",
    "warning",
    "A correlation or a jitter that has no effect",
    "netem uses correlation of a delay only together with a jitter.",
    "write a jitter, or remove correlation",
)
SAME_POD = Rule(
    "CHL-415",
    "warning",
    "Both sides can be the same pod",
    "Chaos Mesh picks the pods of each side independently. If it picks one pod for both, the fault is reported as "
    "injected and affects no traffic. k8sha picks the target among the other pods; kubectl apply does not.",
    "write mode: all in target, or select different pods on each side",
)

BLOCKS = ("delay", "loss", "duplicate", "corrupt", "rate", "bandwidth")
NETEM = ("delay", "loss", "duplicate", "corrupt", "rate")

_DROPPED = {
    "to": "all outgoing packets are dropped; incoming TCP connections fail too, because their replies are dropped",
    "from": "all incoming packets are dropped; outgoing TCP connections fail too, because their replies are dropped",
}

_IPV4 = r"(?:(?:25[0-5]|2[0-4]\d|1?\d?\d)\.){3}(?:25[0-5]|2[0-4]\d|1?\d?\d)"
# Matches 10.0.0.1, 10.0.0.0/8 and 10.0.0.1:443.
_ADDRESS = re.compile(rf"{_IPV4}(?:/(?:3[0-2]|[12]?\d))?(?::\d{{1,5}})?\Z")
_HOST = re.compile(
    r"[A-Za-z0-9](?:[-A-Za-z0-9_]*[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[-A-Za-z0-9_]*[A-Za-z0-9])?)*\.?(?::\d{1,5})?\Z"
)
# A text without letters is meant as an address, and must not pass as a host name.
_DIGITS = re.compile(r"[\d.:/]+\Z")


def check(subject: Subject) -> None:
    """Lints a NetworkChaos."""
    _check_action(subject)
    _check_targets(subject)
    _check_blocks(subject.report, subject.spec)


def _check_action(subject: Subject) -> None:
    """Reports a missing block of the action, and blocks of other actions."""
    report = subject.report
    spec = subject.spec
    action = subject.action
    node = spec.get("action")
    set_blocks = [name for name in BLOCKS if spec.get(name) is not None]
    if action == "rate" and node is not None:
        report.explain(node)
        report.add(RATE, node, "there is no action rate", edits=replaced(node, "netem"))
        return

    allowed = {"netem": NETEM, "partition": ()}.get(action, (action,))
    if action == "netem":
        if not set(set_blocks) & set(NETEM):
            report.add(NO_BLOCK, node, f"action netem needs one of the blocks {', '.join(NETEM)}")
    elif action in BLOCKS and action not in set_blocks:
        report.add(NO_BLOCK, node, f"action {action} needs the block {action!r}")
    elif action not in {*BLOCKS, "partition"}:
        return

    for name in set_blocks:
        if name not in allowed:
            message = f"it does not belong to action {action}, and may be applied or ignored"
            report.add(STRAY, spec.get(name), message, key=True)


def _check_targets(subject: Subject) -> None:
    """Checks the other side of the fault: ``direction``, ``target`` and ``externalTargets``."""
    report = subject.report
    spec = subject.spec
    direction = spec.get("direction")
    target = spec.get("target")
    external = spec.get("externalTargets")
    other_than_partition = subject.action != "partition"
    if direction is not None and direction.value in ("from", "both") and other_than_partition:
        if target is None:
            report.add(DIRECTION, direction, f"direction {direction.value} needs target")
        if external is not None:
            report.add(EXTERNAL, external, f"direction is {direction.value}", key=True)

    if not other_than_partition and target is None and not spec.members_at("externalTargets"):
        dropped = _DROPPED.get(spec.text("direction") or "to", "all traffic is dropped")
        report.add(ALONE, spec.get("action"), f"without target and externalTargets {dropped}")
    if spec.get("targetDevice") is not None and target is None:
        report.add(DEVICE, spec.get("targetDevice"), "there is no target", key=True)

    selector = spec.get("selector")
    target_selector = spec.get("target", "selector")
    if (
        selector
        and target_selector
        and selector.value
        and selector.plain() == target_selector.plain()
    ):
        if target is not None and _may_pick_one(spec) and _may_pick_one(target):
            message = "it is the same as spec.selector, so both sides can be one pod"
            report.add(SAME_POD, target_selector, message, key=True)
        else:
            report.add(SELF, target_selector, "it is the same as spec.selector", key=True)

    for node in strings_at(spec, "externalTargets"):
        text = node.value
        is_numeric = _DIGITS.match(text)
        pattern = _ADDRESS if is_numeric else _HOST
        if not pattern.match(text):
            hint = "; it has a scheme or a path" if "/" in text and not is_numeric else ""
            report.add(ADDRESS, node, f"{short(text)!r} is not an address, CIDR or host name{hint}")


def _may_pick_one(side: Node) -> bool:
    """Whether the mode can pick a single pod out of several."""
    mode = side.text("mode")
    value = parse_number(side.text("value") or "") or 0
    if mode == "fixed":
        return value == 1
    if mode == "fixed-percent":
        return value <= 50  # it rounds up
    return mode in {"one", "random-max-percent"}


def _check_blocks(report: Report, spec: Node) -> None:
    """Checks the values in the blocks, such as ``delay`` and ``loss``."""
    delay = spec.get("delay")
    if delay:
        latency = timing.single(report, delay.get("latency"))
        jitter = timing.single(report, delay.get("jitter"))
        if latency == 0 and not jitter:
            report.add(NOTHING, delay.get("latency"), "a delay of zero")
        if latency and jitter and jitter > latency:
            report.add(
                JITTER,
                delay.get("jitter"),
                f"{delay.text('jitter')} is above {delay.text('latency')}",
            )

        _percent(report, delay.get("correlation"))
        if parse_number(delay.text("correlation") or "0") and delay.get("jitter") is None:
            report.add(
                NO_GAP, delay.get("correlation"), "there is no jitter to correlate", key=True
            )

        _percent(report, delay.get("reorder", "reorder"))
        _percent(report, delay.get("reorder", "correlation"))

    for name in ("loss", "duplicate", "corrupt"):
        amount = spec.get(name, name)
        if _percent(report, amount) == 0:
            report.add(NOTHING, amount, f"{name} of zero")
        _percent(report, spec.get(name, "correlation"))

    for name in ("rate", "bandwidth"):
        rate = string_at(spec, name, "rate")
        if rate and not value_formats.is_rate(rate.value):
            report.add(BAD_RATE, rate, f"{short(rate.value)!r} is not a valid rate")
        elif rate and value_formats.rate_number(rate.value) == 0:
            report.add(BAD_RATE, rate, "the rate must be above zero")


def _percent(report: Report, node: Node | None) -> float | None:
    """Returns a percentage; None if it is missing, not a string, or invalid. Reports an invalid one."""
    if node is None or not isinstance(node.value, str):
        return None

    number = parse_number(node.value)
    if number is None or not 0 <= number <= 100:
        hint = "; write it without %" if node.value.strip().endswith("%") else ""
        report.add(PERCENT, node, f"{short(node.value)!r} is not a number from 0 to 100{hint}")
        return None
    return number

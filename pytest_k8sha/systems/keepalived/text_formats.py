"""The rules of ``k8sha lint`` for keepalived.conf: for one host, and for the hosts that share an address.

The host with the highest priority holds the virtual address. A failed script without a weight makes its host
give the address up. With a weight, it only changes the priority: 110 with the weight -5 still beats 100, so the
address does not move.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import cached_property, lru_cache, reduce
from operator import or_
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Rule, TextFormat, formats_in, lint_rule
from pytest_k8sha.lint.for_systems.network_rules import PASSWORD, SYNTAX
from pytest_k8sha.systems.keepalived import config

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding
    from pytest_k8sha.lint.engine.finding import Severity
    from pytest_k8sha.lint.for_systems.text_files import TextFile
    from pytest_k8sha.systems.keepalived.config import Block

VIRTUAL_ADDRESS = Rule(
    "LNT-059",
    "warning",
    "A virtual address that does not move, or that has two holders",
    "Clients keep connecting to a host whose proxy is dead.",
    "track the proxy, and configure all hosts alike",
)

PASSWORD_LENGTH = 8
USUAL_GAP = 10
"""The usual difference between the priorities of two hosts."""
# Matches "vrrp_instance VI_1:" and "global_defs:".
_YAML_HEADER = re.compile(r"(?m)^(?:vrrp_\w+ \S+|global_defs):[ \t\r]*$")
# A line for Keepalived's preprocessor: an include, a condition on the host (@), a variable or a loop.
PREPROCESSED = re.compile(r"(?m)^[ \t]*(?:include\w? |@|\$\w+=|~SEQ|~LST)")
_NO_WEIGHT = "remove the weight, so that a host whose script fails gives up the address"


def _integer(text: str) -> int | None:
    if not re.fullmatch(r"[-+]?\d{1,9}", text):
        return None
    return int(text)


@dataclass(frozen=True, eq=False)
class Instance:
    """A ``vrrp_instance`` of one host."""

    file: TextFile
    root: Block
    block: Block

    @cached_property
    def addresses(self) -> set[str]:
        return {
            entry.arguments[0].partition("/")[0]
            for entry in self.block.entries("virtual_ipaddress")
        }

    @property
    def priority(self) -> int | None:
        return _integer(self.block.value("priority", "100"))

    @cached_property
    def password(self) -> str:
        return "".join(block.value("auth_pass") for block in self.block.all("authentication"))

    def script(self, name: str) -> Block | None:
        """Returns the last script with this name above the instance."""
        definitions = self.root.all("vrrp_script", name)
        above = bisect_left(definitions, self.block.line, key=lambda script: script.line)
        return definitions[above - 1] if above else None

    @cached_property
    def weight(self) -> int | None:
        """By how much the priority drops when all scripts fail. None if it is unknown, or if a failure does more."""
        total = 0
        for entry in self.block.entries("track_script"):
            script = self.script(entry.arguments[0])
            # An entry "NAME weight N" overrides the weight in the script's definition.
            own_weight = "".join(entry.arguments[2:3])
            weight = _integer(own_weight or (script.value("weight") if script else ""))
            if not weight:
                return None
            total += abs(weight)

        has_more = any(
            self.block.all(keyword) for keyword in ("track_process", "track_file", "track_bfd")
        )
        if has_more or self.root.all("vrrp_sync_group"):
            return None
        return total or None

    def mistake(
        self,
        rule: Rule,
        code: str,
        line: int,
        message: str,
        remedy: str,
        severity: Severity | None = None,
    ) -> Finding:
        """Returns a finding about this instance, at a line of its file."""
        message = f"vrrp_instance {self.block.name}: {message}"
        return rule.failed(code, self.file.at_line(line), message, remedy, severity)


@dataclass
class _Holders:
    """The instances with one address. Of two instances in different files, one is a peer of any other instance."""

    files: int = 0
    """A bit for each file."""
    first: list[Instance] = field(default_factory=list)
    highest: list[Instance] = field(default_factory=list)


_FORMAT = TextFormat(
    program="Keepalived",
    names=re.compile(r"keepalived[\w.-]*\.conf"),
    content=re.compile(r"(?m)^(?:vrrp_instance \S|virtual_server(?:_group)? \w)"),
    section=re.compile(
        r"(?m)^[ \t]*(?:@\S+ +)?(?:vrrp_\w+|global_defs|virtual_server\w*|bfd_instance|static_\w+)\b"
    ),
    preprocessed=PREPROCESSED,
)


@lint_rule(SYNTAX, VIRTUAL_ADDRESS, PASSWORD, files=_FORMAT)
def _mistakes(files: Sequence[TextFile]) -> Iterator[Finding]:
    """Yields the mistakes in the syntax of each file, and then those of the VRRP instances of all files."""
    instances: list[Instance] = []
    tracked_by_group: set[TextFile] = set()
    for file in files:
        lines = file.text.split("\n")
        headers = [number for number, line in enumerate(lines) if _YAML_HEADER.match(line)]
        for number in headers:
            message = "Keepalived ignores this block, because it is written like YAML"
            remedy = (
                "write each block as NAME { … }, without colons and dashes, "
                "and keep the configuration in its own file"
            )
            yield SYNTAX.failed("yaml-syntax", file.at_line(number), message, remedy)

        if PREPROCESSED.search(file.text):  # its blocks depend on the host, or are in other files
            continue

        text = config.with_braces(file.text) if headers else file.text
        root, unmatched = config.parse(text)
        if unmatched is not None:
            message = "this brace has no partner"
            location = file.at_line(unmatched)
            yield SYNTAX.failed("unmatched-brace", location, message, "add or remove one")
            continue

        instances.extend(Instance(file, root, block) for block in root.all("vrrp_instance"))
        if any(_tracks(group) for group in root.all("vrrp_sync_group")):
            tracked_by_group.add(file)

    yield from _instance_mistakes(instances, tracked_by_group)


def _instance_mistakes(
    instances: list[Instance], tracked_by_group: set[TextFile]
) -> Iterator[Finding]:
    """Checks each instance alone, and against its peers: the instances in other files that share an address."""
    holders = _holders(instances)
    order = {instance: number for number, instance in enumerate(instances)}
    file_count = len({instance.file for instance in instances})
    all_files = (1 << file_count) - 1  # a set of files has one bit for each

    for instance in instances:
        yield from _syntax(instance)

        groups = [holders[address] for address in instance.addresses if "$" not in address]
        candidates: set[Instance] = set()
        for group in groups:
            candidates.update(group.first, group.highest)
        peers = [other for other in candidates if other.file is not instance.file]
        peers.sort(key=lambda peer: order[peer])

        is_tracked = instance.file in tracked_by_group
        yield from _tracking(instance, has_peer=bool(peers), tracked_by_group=is_tracked)
        if not peers:
            continue

        # If only some files have the address, they may be examples or environments, and not the hosts of one group.
        is_group = reduce(or_, (group.files for group in groups)) == all_files
        is_first = order[instance] < order[peers[0]]
        yield from _with_peers(
            instance, peers, "error" if is_group else "warning", is_first=is_first
        )


def _holders(instances: Sequence[Instance]) -> dict[str, _Holders]:
    """Keeps, for each address, only the instances that `_with_peers` compares with: the first and the highest."""
    holders = defaultdict[str, _Holders](_Holders)
    numbers = dict["TextFile", int]()
    for instance in instances:
        bit = 1 << numbers.setdefault(instance.file, len(numbers))
        for address in instance.addresses:
            holders[address].files |= bit
            _keep_two(holders[address].first, instance)

    for instance in sorted(instances, key=lambda instance: -(instance.priority or 255)):
        for address in instance.addresses:
            _keep_two(holders[address].highest, instance)
    return holders


def _keep_two(kept: list[Instance], instance: Instance) -> None:
    """Adds an instance until ``kept`` has two from different files."""
    if not kept or (len(kept) == 1 and kept[0].file is not instance.file):
        kept.append(instance)


def _tracks(block: Block) -> bool:
    """Whether an instance or a sync group tracks a script, a process or a file."""
    return any(
        child.children
        for kind in ("script", "process", "file")
        for child in block.all(f"track_{kind}")
    )


@lru_cache(maxsize=16)  # many instances can track one script
def _checks_only_a_process(command: str) -> bool:
    return bool(re.match(r"\S*(?:killall -0|pidof|pgrep) ", command))


def _syntax(instance: Instance) -> Iterator[Finding]:
    """Yields the values of an instance that Keepalived rejects, ignores or truncates."""
    block = instance.block
    for keyword, default in (("virtual_router_id", "0"), ("priority", "100")):
        value = _integer(block.value(keyword, default))
        if value is not None and not 1 <= value <= 255:
            message = f"{keyword} is {value if block.all(keyword) else 'missing'}"
            yield instance.mistake(
                SYNTAX, f"invalid:{keyword}", block.line_of(keyword), message, "set it to 1 to 255"
            )

    for entry in block.entries("track_script"):
        if not instance.script(name := entry.arguments[0]) and "$" not in name:
            message = f"Keepalived does not track {name}, because no vrrp_script above the instance has that name"
            remedy = "define the script before the instance"
            yield instance.mistake(SYNTAX, "unknown-script", entry.line, message, remedy)

    if len(instance.password) > PASSWORD_LENGTH and "$" not in instance.password:
        message = (
            f"Keepalived uses only the first {PASSWORD_LENGTH} characters "
            "of auth_pass, and sends them in plaintext"
        )
        line = block.line_of("authentication")
        remedy = "shorten it to these characters, and restrict VRRP with a firewall"
        yield instance.mistake(PASSWORD, "password-truncated", line, message, remedy)


def _tracking(instance: Instance, *, has_peer: bool, tracked_by_group: bool) -> Iterator[Finding]:
    """Yields the reasons why the address would stay on a host whose proxy has failed."""
    block = instance.block
    weight = instance.weight
    line = instance.block.line_of("track_script")
    # A host that forwards the traffic itself has no proxy to track.
    is_router = instance.root.all("virtual_server") or block.all("virtual_routes")
    if not (tracked_by_group or _tracks(block) or is_router):
        message = (
            "it tracks no script or process, so the address stays on a host whose proxy has died"
        )
        remedy = "add a vrrp_script that checks the proxy, and name it under track_script"
        yield instance.mistake(VIRTUAL_ADDRESS, "nothing-tracked", block.line, message, remedy)

    is_master = block.value("state").upper() == "MASTER"
    if weight and block.all("nopreempt") and not is_master:
        # Keepalived ignores nopreempt in an instance that starts as MASTER.
        message = "a failed script only lowers the priority, and with nopreempt a higher priority never takes over"
        yield instance.mistake(
            VIRTUAL_ADDRESS, "weight-without-preemption", line, message, _NO_WEIGHT
        )
    elif (
        weight
        and weight < USUAL_GAP
        and is_master
        and not has_peer
        and (instance.priority or 1) % USUAL_GAP == 0
    ):
        message = (
            f"a failed script changes the priority by only {weight}, so the address never moves to a host "
            f"whose priority is {(instance.priority or 0) - weight} or less"
        )
        yield instance.mistake(VIRTUAL_ADDRESS, "weight-too-small", line, message, _NO_WEIGHT)

    for name in dict.fromkeys(entry.arguments[0] for entry in block.entries("track_script")):
        script = instance.script(name)
        if script and _checks_only_a_process(script.value("script")):
            message = f"{script.name} only checks that a process exists, and succeeds while the proxy hangs"
            remedy = (
                "send a request through the proxy, such as `curl -sfk https://localhost:6443/livez`; "
                "omit -f if the API server refuses requests without credentials"
            )
            line = script.line_of("script")
            yield instance.mistake(
                VIRTUAL_ADDRESS, "process-check-only", line, message, remedy, "note"
            )


def _with_peers(
    instance: Instance, peers: Sequence[Instance], severity: Severity, *, is_first: bool
) -> Iterator[Finding]:
    """Compares each host with the first one, and the highest priority with the next."""
    address = min(instance.addresses & peers[0].addresses)
    pair = (instance, peers[0])
    settings = {
        "virtual_router_id": [member.block.value("virtual_router_id") for member in pair],
        "authentication": [member.password[:PASSWORD_LENGTH] for member in pair],
    }
    for keyword, (value, first_value) in settings.items():
        if not is_first and value != first_value and "$" not in value + first_value:
            message = f"its {keyword} differs from that of another host with {address}, so both hold the address"
            line = instance.block.line_of(keyword)
            remedy = f"use the same {keyword} on all hosts"
            yield instance.mistake(
                VIRTUAL_ADDRESS, f"two-holders:{keyword}", line, message, remedy, severity
            )

    gap = (instance.priority or 0) - max(peer.priority or 255 for peer in peers)
    if instance.weight and instance.weight <= gap:
        message = (
            f"a failed script changes the priority by {instance.weight}, but that of the next host is {gap} lower, "
            f"so {address} never moves"
        )
        line = instance.block.line_of("track_script")
        yield instance.mistake(
            VIRTUAL_ADDRESS, "weight-too-small", line, message, _NO_WEIGHT, severity
        )


TEXT_FORMATS = formats_in(__name__)
FORMAT: TextFormat = TEXT_FORMATS[0]

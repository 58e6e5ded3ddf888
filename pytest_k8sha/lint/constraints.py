"""Applies ``constraints.yaml`` to an object whose fields have the right types. That file explains its notation.

When a class of the Kubernetes client is first met, its entries are compiled into a *check*: a function that takes the
node of a mapping, and returns its violations. The *trigger* of a check is the path without which it cannot fail. Most
fields are not set, so most checks are skipped. A check with an empty trigger always runs.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, lru_cache, partial
from ipaddress import ip_network
from itertools import product
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes import quantity, selectors
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.lint.engine.finding import LintFinding, Rule
from pytest_k8sha.lint.engine.structure import short, shown
from pytest_k8sha.lint.sources.variables import PLACEHOLDER

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.shapes import Shape

    Check = Callable[[Node], Iterable["Violation"]]

WARNED = Rule(
    "LNT-110",
    "warning",
    "A field that the API server accepts with a warning",
    "It does not do what it seems to: a variable hides another, a selector matches no pod, or m means millibytes.",
    "correct the field",
)

_UNSET: tuple[Any, ...] = (None, "", [])
_MAX_INT64 = 2**63 - 1
_NESTED = (dict, list)
_COUNTS = {"exactly one of": (1, 1), "at most one of": (0, 1), "at least one of": (1, 99)}
_COMPARISONS = {"at most": (-1, 0), "less than": (-1,), "equal to": (0,)}
_RELATION = re.compile(
    f"({'|'.join([*_COUNTS, *_COMPARISONS])}|unique|in|not in|selects|within|reserved in|keys)(?: (.*))?"
)


@dataclass(frozen=True)
class Violation:
    """A constraint that the field at ``node`` violates. ``code`` is its cause code."""

    node: Node
    code: str
    message: str
    remedy: str
    condition: str = ""
    """When the constraint applies, such as ``if type is ClusterIP``."""


def findings(path: str, root: Node, shape: Shape, refused: Rule) -> Iterator[LintFinding]:
    """Reports the first violation of each field."""
    for section, violations in _violations(root, shape).items():
        rule = refused if section == "refused" else WARNED
        first_by_field = {violation.node.field: violation for violation in reversed(violations)}
        for field, violation in first_by_field.items():
            message = violation.message + violation.condition
            finding = rule.finding(path, *violation.node.key_place, field, message)
            yield replace(finding, remedy=violation.remedy, code=violation.code)


def _violations(node: Node, shape: Shape) -> dict[str, list[Violation]]:
    """Returns what an object violates, for each section of the table."""
    violated: dict[str, list[Violation]] = {"refused": [], "warned": []}
    pending = [(node, shape)]
    # The list grows during the loop, so that every nested mapping with a class is visited.
    for parent, schema in pending:
        for section, check in _checks_of(schema.name):
            violated[section] += check(parent)

        if schema.name == "V2MetricIdentifier":
            continue  # any selector is accepted

        for name, child in parent.value.items():
            if type(child.value) in _NESTED and (below := schema.fields.get(name)):
                if below.name:
                    pending.append((child, below))
                elif below.items and below.items.name:
                    pending += [(item, below.items) for item in _items(child)]
    return violated


@cache
def _table() -> dict[str, Any]:
    text = Path(__file__).with_suffix(".yaml").read_text(encoding="utf-8")
    table: dict[str, Any] = yaml_io.load(text, scalars="text")
    return table


@cache
def _checks_of(class_name: str) -> list[tuple[str, Check]]:
    """Compiles the constraints of one of the client's classes, for each section of the table that has any."""
    checks = []
    for section in ("refused", "warned"):
        entries = _table()[section].items()
        blocks = [block for classes, block in entries if class_name in classes.split()]
        if blocks:
            checks.append((section, _compile_blocks(*blocks)))
    return checks


def _compile_blocks(*blocks: dict[str, Any]) -> Check:
    """Compiles the constraints of a mapping. Most concern one field, and are skipped if it is not there."""
    by_field: dict[str, list[Check]] = {}
    always: list[Check] = []
    for block in blocks:
        for key, value in block.items():
            for trigger, check in _compile_entry(key, value):
                if trigger.strip("."):
                    by_field.setdefault(trigger.partition(".")[0], []).append(check)
                else:
                    always.append(check)

    def check_all(node: Node) -> list[Violation]:
        violated: list[Violation] = []
        for name in node.value:
            for check in by_field.get(name, ()):
                violated += check(node)

        for check in always:
            violated += check(node)
        return violated

    return check_all


def _compile_entry(key: str, value: dict[str, Any] | str) -> list[tuple[str, Check]]:
    """Returns the checks of one key of the table, each with its trigger."""
    if isinstance(value, str):
        checks = []
        for clause in value.split(", "):
            checks += _compile_clause(key.split(), clause)
        return checks

    if key.startswith("if "):
        return [(key.split()[1], _conditional(key, _compile_blocks(value)))]
    if key.startswith("unless "):
        return [("", _conditional(key, _compile_blocks(value)))]
    return [(path, partial(_check_nested, path, _compile_blocks(value))) for path in key.split()]


def _compile_clause(paths: list[str], clause: str) -> list[tuple[str, Check]]:
    """Returns the checks of a clause such as ``required`` or ``at most limits``, each with its trigger."""
    if clause in {"required", "present"}:
        return [("", partial(_check_presence, path, clause)) for path in paths]
    if clause in {"absent", "not empty"}:
        return [(path, partial(_check_presence, path, clause)) for path in paths]

    match = _RELATION.fullmatch(clause)
    if match is None or match[1] == "keys":
        test, expected = _predicate(clause.removeprefix("keys "))
        of_keys = match is not None
        return [(path, partial(_check_values, path, test, expected, of_keys)) for path in paths]

    verb = match[1]
    arguments = (match[2] or "").split()
    if verb == "unique":
        return [(paths[-1], partial(_check_unique, paths, arguments))]
    return [(path, partial(_RELATIONS[verb], path, verb, arguments)) for path in paths]


def _nodes(node: Node, path: str) -> list[Node]:
    """Returns the values at a path that are not null. A path leads through each item of a list."""
    if "." not in path:
        direct = node.value.get(path)
        if direct is not None and direct.value is not None:
            return [direct]
        return []

    nodes = [node]
    for step in _steps(path):
        parents = nodes
        nodes = []
        for parent in parents:
            if type(parent.value) is list:
                parents += _items(parent)
            elif (child := parent.value.get(step)) is not None and child.value is not None:
                nodes.append(child)

        if not nodes:
            break
    return nodes


@cache
def _steps(path: str) -> list[str]:
    return [] if path == "." else path.split(".")


def _mappings_at(node: Node, path: str) -> list[Node]:
    """Returns the mappings at a path. A list stands for its items."""
    mappings = []
    for child in _nodes(node, path):
        mappings += [child] if type(child.value) is dict else _items(child)
    return mappings


def _items_at(node: Node, path: str) -> list[Node]:
    return [item for child in _nodes(node, path) for item in _items(child)]


def _items(node: Node) -> list[Node]:
    """Returns the values of a list or a mapping. A scalar stands for itself, unless it is empty."""
    if type(node.value) not in _NESTED:
        return [] if node.value == "" else [node]
    items = node.value if type(node.value) is list else node.value.values()
    return [item for item in items if item.value is not None]


def _has_placeholder(*nodes: Node) -> bool:
    """Whether a key or a value in the nodes is replaced before the object is applied."""
    for node in nodes:
        if any(PLACEHOLDER.search(f"{below.name} {below.raw}") for below in node.walk()):
            return True
    return False


def _shown(node: Node) -> str:
    text = shown(node)
    if text == MASK:
        return "the value"
    return repr(short(text))


def _check_nested(path: str, check: Check, node: Node) -> list[Violation]:
    violated: list[Violation] = []
    for mapping in _mappings_at(node, path):
        violated += check(mapping)
    return violated


def _conditional(condition: str, check: Check) -> Check:
    """Limits a check by a condition such as ``if type is ClusterIP`` or ``unless hostNetwork is set``."""
    keyword, path, _, clause = condition.split(maxsplit=3)
    first_key = path.partition(".")[0]
    test, expected = _predicate(clause)
    when = f" {keyword} {path} is {expected}"

    def holds(nodes: list[Node]) -> bool:
        if clause == "set":
            return bool(nodes)
        return any(test(item.value) for child in nodes for item in _items(child))

    def check_if(node: Node) -> list[Violation]:
        nodes = _set_nodes(node, path) if first_key in node.value else []
        if holds(nodes) != (keyword == "if"):
            return []

        violated = list(check(node))
        if violated and clause != "set" and _has_placeholder(*nodes):
            return []  # the condition depends on a value that is not known yet
        return [_with_condition(violation, when) for violation in violated]

    return check_if


def _set_nodes(node: Node, path: str) -> list[Node]:
    """Returns the values at a path, without empty strings and lists."""
    return [child for child in _nodes(node, path) if child.value not in _UNSET]


def _with_condition(violation: Violation, condition: str) -> Violation:
    if violation.condition:
        condition = f"{condition} and{violation.condition}"
    return replace(violation, condition=condition)


@cache
def _predicate(clause: str) -> tuple[Callable[[Any], bool], str]:
    """Returns the test of a scalar for a clause such as ``dns-name or wildcard``, and what it expects in words."""
    alternatives = [_alternative(text) for text in clause.split(" or ")]
    tests = [test for test, _ in alternatives]
    expected = " or ".join(words for _, words in alternatives)

    # The same values occur in many objects. With `typed`, 1 and true stay apart.
    @lru_cache(maxsize=256, typed=True)
    def passes_any(value: Any) -> bool:
        return any(test(value) for test in tests)

    return passes_any, expected


def _alternative(text: str) -> tuple[Callable[[Any], object], str]:
    """Returns the test and the description of a range, a format, or a list of words."""
    match = re.fullmatch(r"(-?\d+)\.\.(\d*)", text)
    if match:
        return _range_test(int(match[1]), int(match[2]) if match[2] else None)
    if text in _table()["formats"]:
        return _format_test(text)
    return _word_test(text)


def _range_test(low: int, high: int | None) -> tuple[Callable[[Any], object], str]:
    if high is None:
        expected = f"{low} or more"
    elif high == low:
        expected = str(low)
    else:
        expected = f"a number from {low} to {high}"

    limit = _MAX_INT64 if high is None else high

    def is_in_range(value: Any) -> bool:
        return type(value) is int and low <= value <= limit

    return is_in_range, expected


def _format_test(name: str) -> tuple[Callable[[Any], object], str]:
    pattern, expected = _table()["formats"][name]
    compiled = cache(partial(re.compile, pattern, re.DOTALL | re.ASCII))  # most are never used
    parse = _PARSERS.get(name)

    def has_format(value: Any) -> bool:
        if not compiled().fullmatch(str(value)):
            return False
        return parse is None or _parses(parse, str(value))

    return has_format, expected


def _word_test(text: str) -> tuple[Callable[[Any], object], str]:
    """``text`` lists the allowed words, or after ``not`` the forbidden ones."""
    is_negated = text.startswith("not ")
    words = text.removeprefix("not ").split()

    expected = ", ".join(words)
    if len(words) > 1:
        expected = f"one of {expected}"
    if is_negated:
        expected = f"anything but {expected}"

    def is_allowed(value: Any) -> bool:
        word = str(value).lower() if type(value) is bool else str(value)
        return (word in words) != is_negated

    return is_allowed, expected


def _parses(parse: Callable[[str], object], value: str) -> bool:
    with suppress(ValueError, KeyError, OSError):
        return bool(parse(value))
    return False


def _network(text: str) -> Any:
    """Parses an address or a CIDR. Leading zeros are dropped first, because the API server accepts them."""
    return ip_network(re.sub(r"\b0+(?=\d)", "", text.strip()), strict=False)


def _is_time_zone(name: str) -> bool:
    """Whether a name is a time zone. Without a time zone database on this machine, any name may be one."""
    from zoneinfo import ZoneInfo

    return _parses(ZoneInfo, name) or not _parses(ZoneInfo, "Europe/London")


_PARSERS: dict[str, Callable[[str], object]] = {"ip": _network, "cidr": _network}
_PARSERS |= {"schedule": cron.parse, "time-zone": _is_time_zone}


def _check_values(
    path: str,
    test: Callable[[Any], bool],
    expected: str,
    of_keys: bool,  # noqa: FBT001
    node: Node,
) -> list[Violation]:
    """Reports the values at a path, or with ``of_keys`` their keys, that fail ``test``. Placeholders are not judged."""
    violated: list[Violation] = []
    direct = node.value.get(path)
    if direct and type(direct.value) not in _NESTED and test(direct.value):
        return violated  # most values

    for child in _nodes(node, path):
        for key, item in child.value.items() if of_keys else enumerate(_items(child)):
            value = key if of_keys else item.value
            if not test(value) and not PLACEHOLDER.search(str(value)):
                message = "the key is not allowed" if of_keys else f"{_shown(item)} is not allowed"
                code = "invalid-key" if of_keys else "invalid-value"
                violated.append(Violation(item, code, message, f"write {expected}"))
    return violated


def _check_presence(path: str, clause: str, node: Node) -> list[Violation]:
    """Checks one of the clauses ``required``, ``present``, ``not empty`` and ``absent``."""
    direct = node.value.get(path)
    if clause == "required" and direct and direct.value:
        return []  # most values

    nodes = _nodes(node, path)
    with_value = [child for child in nodes if child.value not in _UNSET]
    if clause == "absent":
        return [
            Violation(child, "forbidden-field", "it must not be set", "remove it")
            for child in with_value
        ]

    if with_value:
        return []
    if clause == "present" and nodes:
        return []  # it may be empty
    if clause == "not empty" and not nodes:
        return []  # it may be missing

    at = nodes[0] if nodes else node
    return [Violation(at, "missing-field", f"{path} is missing or empty", f"give {path} a value")]


def _check_count(path: str, verb: str, names: list[str], node: Node) -> Iterator[Violation]:
    """Checks how many of the fields ``names`` are set. Without names, counts the fields other than ``name``."""
    low, high = _COUNTS[verb]
    for parent in _mappings_at(node, path):
        set_fields = []
        for name, child in parent.entries.items():
            is_counted = name in names if names else name != "name"
            if is_counted and child.value not in _UNSET:
                set_fields.append(name)

        if not low <= len(set_fields) <= high:
            message = f"it has {' and '.join(set_fields)}" if set_fields else "a field is missing"
            remedy = f"set {verb} {', '.join(names or set_fields)}"
            yield Violation(parent, "one-of", message, remedy)


def _check_unique(paths: list[str], keys: list[str], node: Node) -> Iterator[Violation]:
    """Reports each item that repeats an earlier one. Items are compared by ``keys``, or else by their value."""
    items = []
    for path in paths:
        items += _items_at(node, path)
    if len(items) < 2:
        return

    seen = set()
    for item in items:
        identity = _identity(item, keys)
        if identity[0] and identity in seen:
            compared = " and ".join(key.partition("=")[0] for key in keys) or "value"
            message = f"another entry has the same {compared}"
            yield Violation(item, "duplicate", message, "change or remove one of them")
        seen.add(identity)


def _identity(item: Node, keys: list[str]) -> tuple[Any, ...]:
    """Returns the values of an item's keys. A key may have a default, as in ``protocol=TCP``."""
    if not keys:
        return (item.value,)

    values = []
    for key in keys:
        name, _, default = key.partition("=")
        field = item.get(name)
        values.append(field.value if field and field.value else default)
    return tuple(values)


def _check_comparison(path: str, verb: str, paths: list[str], node: Node) -> Iterator[Violation]:
    """Compares numbers or quantities, and two mappings key by key. ``path`` may lead through lists."""
    for left, right in product(_nodes(node, path), _nodes(node, paths[0])):
        pairs = [
            (below, right.entries[key])
            for key, below in left.entries.items()
            if key in right.entries
        ]
        for first, second in pairs or [(left, right)]:
            order = _order(first.raw, second.raw)
            if order is not None and order not in _COMPARISONS[verb]:
                message = f"it is {first.raw}, but must be {verb} the {second.raw} of {paths[0]}"
                yield Violation(
                    first, "contradicting-fields", message, "change one of the two values"
                )


@lru_cache(maxsize=1024)
def _order(left: str, right: str) -> int | None:
    """Compares two quantities, and returns -1, 0 or 1. None if either is not a quantity, or has a long exponent or a
    leading zero."""
    if not all(
        quantity.is_quantity(text) and not re.search(r"[eE].{3}|^0\d", text)
        for text in (left, right)
    ):
        return None
    difference = quantity.parse(left) - quantity.parse(right)
    return (difference > 0) - (difference < 0)


def _check_reference(path: str, verb: str, paths: list[str], node: Node) -> Iterator[Violation]:
    """Checks that the names at ``path`` are ``in``, or ``not in``, those at the other ``paths``."""
    names = _items_at(node, path)
    if not names:
        return

    targets = [target for other in paths for target in _nodes(node, other)]
    target_names = {target.raw for target in targets}
    must_exist = verb == "in"
    for name in names:
        exists = name.raw in target_names
        if exists == must_exist or _has_placeholder(name, *targets):
            continue

        if must_exist:
            message = f"{_shown(name)} is not in {' or '.join(paths)}"
            remedy = "use the same name in both"
        else:
            message = f"{_shown(name)} is also in {' or '.join(paths)}"
            remedy = "change one of them"
        yield Violation(name, "invalid-reference", message, remedy)


def _check_selects(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
    """Checks that the label selector at ``path`` is not empty, and matches the labels at the other path."""
    for selector in _nodes(node, path):
        labels = _nodes(node, paths[0])
        required = selector.plain()
        actual = labels[0].plain() if labels else {}
        if not any(required.values()):
            yield Violation(
                selector, "missing-field", "it is empty", f"select the labels of {paths[0]}"
            )
        elif not selectors.selects(required, actual) and not _has_placeholder(selector, *labels):
            yield Violation(
                selector,
                "selector-mismatch",
                f"it does not match {paths[0]}",
                "give both the same labels",
            )


def _check_within(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
    """Checks that each CIDR at ``path`` is a smaller part of the CIDR at the other path."""
    for item in _items_at(node, path):
        with suppress(ValueError):  # the format has a constraint of its own
            inner, outer = _network(item.value), _network(node.text(paths[0]) or "")
            if inner.version != outer.version or inner == outer or not inner.subnet_of(outer):
                remedy = "write a smaller range in it"
                yield Violation(
                    item, "contradicting-fields", f"it is not a part of {outer}", remedy
                )


def _check_reserved(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
    """Checks that each request for huge pages or an extended resource has an equal limit."""
    for name, request in node.value[path].entries.items():
        if name.startswith("hugepages-") or ("/" in name and "kubernetes.io/" not in name):
            limit = node.get(paths[0], name)
            if request.value is not None and (limit is None or _order(request.raw, limit.raw)):
                yield Violation(
                    request,
                    "contradicting-fields",
                    "it cannot be overcommitted",
                    "set an equal limit",
                )


_RELATIONS: dict[str, Callable[[str, str, list[str], Node], Iterable[Violation]]] = {
    **dict.fromkeys(_COUNTS, _check_count),
    **dict.fromkeys(_COMPARISONS, _check_comparison),
    "in": _check_reference,
    "not in": _check_reference,
    "selects": _check_selects,
    "within": _check_within,
    "reserved in": _check_reserved,
}
"""The check of each verb. It gets the path, the verb, the words after the verb, and the mapping."""

"""Applies ``constraints.yaml`` to an object whose fields have the right types. That file explains its notation."""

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

import yaml

from pytest_k8sha.clusters.kube import cron, quantity, selectors
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.rules.lint.engine.finding import LintFinding, Rule
from pytest_k8sha.rules.lint.engine.structure import short, shown
from pytest_k8sha.rules.lint.variables import PLACEHOLDER

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.rules.lint.engine.shapes import Shape

    Check = Callable[[Node], Iterable["Violation"]]

WARNED = Rule(
    "LNT-110",
    "warning",
    "A field that the API server accepts with a warning",
    "It does not do what it seems to: a variable hides another, a selector matches no pod, or m means millibytes.",
    "correct the field",
)

PATCH = re.compile(r"(?:^|/)patches/|(?:^|[/_.-])patch(?:es)?(?:/|[_.-](?!.*/))[^/]*$")
"""The path of a file that is merged into another object, and may therefore be incomplete."""
_UNSET: tuple[Any, ...] = (None, "", [])
_NESTED = (dict, list)
_COUNTS = {"exactly one of": (1, 1), "at most one of": (0, 1), "at least one of": (1, 99)}
_COMPARISONS = {"at most": (-1, 0), "less than": (-1,), "equal to": (0,)}
_RELATION = re.compile(
    f"({'|'.join([*_COUNTS, *_COMPARISONS])}|unique|in|not in|selects|within|reserved in|keys)(?: (.*))?"
)


@dataclass(frozen=True)
class Violation:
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
        for field, violation in {
            violation.node.field: violation for violation in reversed(violations)
        }.items():
            finding = rule.finding(
                path, *violation.node.key_place, field, violation.message + violation.condition
            )
            yield replace(finding, remedy=violation.remedy, code=violation.code)


def _violations(node: Node, shape: Shape) -> dict[str, list[Violation]]:
    """Returns what an object violates, for each section of the table."""
    violated: dict[str, list[Violation]] = {"refused": [], "warned": []}
    pending = [(node, shape)]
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
    loader = getattr(yaml, "CBaseLoader", yaml.BaseLoader)
    table: dict[str, Any] = yaml.load(Path(__file__).with_suffix(".yaml").read_bytes(), loader)  # noqa: S506
    return table


@cache
def _checks_of(class_name: str) -> list[tuple[str, Check]]:
    blocks = {
        s: [b for names, b in _table()[s].items() if class_name in names.split()]
        for s in ("refused", "warned")
    }
    return [(section, _block(*of_section)) for section, of_section in blocks.items() if of_section]


def _block(*blocks: dict[str, Any]) -> Check:
    """Compiles the constraints of a mapping. Most concern one field, and are skipped if it is not there."""
    by_field: dict[str, list[Check]] = {}
    always: list[Check] = []
    for key, value in (entry for block in blocks for entry in block.items()):
        if isinstance(value, dict) and key.startswith(("if ", "unless ")):
            path = key.split()[1]
            rules = [(path if key.startswith("if ") else "", _conditional(key, _block(value)))]
        elif isinstance(value, dict):
            rules = [(path, partial(_nested, path, _block(value))) for path in key.split()]
        else:
            rules = [rule for clause in value.split(", ") for rule in _clause(key.split(), clause)]

        for path, check in rules:
            (by_field.setdefault(path.partition(".")[0], []) if path.strip(".") else always).append(
                check
            )

    def check_all(node: Node) -> list[Violation]:
        violated: list[Violation] = []
        for name in node.value:
            for check in by_field.get(name, ()):
                violated += check(node)

        for check in always:
            violated += check(node)
        return violated

    return check_all


def _clause(paths: list[str], clause: str) -> list[tuple[str, Check]]:
    """Returns the checks of a clause, each with the path without which it cannot fail."""
    if clause in {"required", "present", "absent", "not empty"}:
        return [
            ("" if clause in {"required", "present"} else path, partial(_presence, path, clause))
            for path in paths
        ]

    verb, arguments = (
        (match[1], (match[2] or "").split()) if (match := _RELATION.fullmatch(clause)) else ("", [])
    )
    if verb == "unique":
        return [(paths[-1], partial(_unique, paths, arguments))]
    if verb in {"", "keys"}:
        test, expected = _predicate(clause.removeprefix("keys "))
        return [(path, partial(_values, path, test, expected, bool(verb))) for path in paths]

    relation = _count if verb in _COUNTS else _compare if verb in _COMPARISONS else _RELATIONS[verb]
    return [(path, partial(relation, path, verb, arguments)) for path in paths]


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


def _mappings(node: Node) -> list[Node]:
    return [node] if type(node.value) is dict else _items(node)


def _items(node: Node) -> list[Node]:
    """Returns the values of a list or a mapping. A scalar stands for itself, unless it is empty."""
    if type(node.value) not in _NESTED:
        return [] if node.value == "" else [node]
    items = node.value if type(node.value) is list else node.value.values()
    return [item for item in items if item.value is not None]


def _is_replaced(node: Node) -> bool:
    return any(PLACEHOLDER.search(f"{below.name} {below.raw}") for below in node.walk())


def _shown(node: Node) -> str:
    text = shown(node)
    if text == MASK:
        return "the value"
    return repr(short(text))


def _nested(path: str, check: Check, node: Node) -> list[Violation]:
    return [
        violation
        for child in _nodes(node, path)
        for item in _mappings(child)
        for violation in check(item)
    ]


def _conditional(condition: str, check: Check) -> Check:
    keyword, path, _, clause = condition.split(maxsplit=3)
    first = path.partition(".")[0]
    test, expected = _predicate(clause)

    def check_if(node: Node) -> list[Violation]:
        nodes = (
            [child for child in _nodes(node, path) if child.value not in _UNSET]
            if first in node.value
            else []
        )
        holds = bool(nodes) and (
            clause == "set" or any(test(item.value) for n in nodes for item in _items(n))
        )
        violated = list(check(node)) if holds == (keyword == "if") else []
        if not violated or (clause != "set" and any(map(_is_replaced, nodes))):
            return []

        when = f" {keyword} {path} is {expected}"
        return [
            replace(v, condition=f"{when} and{v.condition}" if v.condition else when)
            for v in violated
        ]

    return check_if


@cache
def _predicate(clause: str) -> tuple[Callable[[Any], bool], str]:
    """Returns the test of a scalar, and what it expects in words."""
    tests, texts = zip(*map(_alternative, clause.split(" or ")), strict=True)
    either = tests[0] if len(tests) == 1 else lambda value: any(test(value) for test in tests)
    return lru_cache(maxsize=256, typed=True)(either), " or ".join(texts)


def _alternative(text: str) -> tuple[Callable[[Any], object], str]:
    match = re.fullmatch(r"(-?\d+)\.\.(\d*)", text)
    if match:
        low = int(match[1])
        high = int(match[2] or 2**63 - 1)
        expected = (
            f"{low} or more"
            if not match[2]
            else str(low)
            if low == high
            else f"a number from {low} to {high}"
        )
        return lambda value: type(value) is int and low <= value <= high, expected

    if text in _table()["formats"]:
        pattern, expected = _table()["formats"][text]
        compiled = cache(partial(re.compile, pattern, re.DOTALL | re.ASCII))  # most are never used
        parse = _PARSERS.get(text, bool)
        return (
            lambda value: (
                compiled().fullmatch(str(value)) and (parse is bool or _parses(parse, value))
            ),
            expected,
        )

    is_negated = text.startswith("not ")
    arguments = text.removeprefix("not ").split()
    expected = (
        f"{'anything but ' * is_negated}{'one of ' * (len(arguments) > 1)}{', '.join(arguments)}"
    )
    return (
        lambda v: ((str(v).lower() if type(v) is bool else str(v)) in arguments) != is_negated,
        expected,
    )


def _parses(parse: Callable[[str], object], value: str) -> bool:
    with suppress(ValueError, KeyError, OSError):
        return bool(parse(value))
    return False


def _network(text: str) -> Any:
    """The API server accepts leading zeros in an address."""
    return ip_network(re.sub(r"\b0+(?=\d)", "", text.strip()), strict=False)


def _is_time_zone(name: str) -> bool:
    """Without a time zone database on this machine, any name may be one."""
    from zoneinfo import ZoneInfo

    return _parses(ZoneInfo, name) or not _parses(ZoneInfo, "Europe/London")


_PARSERS: dict[str, Callable[[str], object]] = {"ip": _network, "cidr": _network}
_PARSERS |= {"schedule": cron.parse, "time-zone": _is_time_zone}


def _values(
    path: str,
    test: Callable[[Any], bool],
    expected: str,
    of_keys: bool,  # noqa: FBT001
    node: Node,
) -> list[Violation]:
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


def _presence(path: str, clause: str, node: Node) -> list[Violation]:
    if clause == "required" and (direct := node.value.get(path)) and direct.value:
        return []  # most values

    nodes = _nodes(node, path)
    present = [child for child in nodes if child.value not in _UNSET]
    if clause == "absent":
        return [
            Violation(child, "forbidden-field", "it must not be set", "remove it")
            for child in present
        ]
    if present or clause == ("present" if nodes else "not empty"):
        return []

    return [
        Violation(
            [*nodes, node][0],
            "missing-field",
            f"{path} is missing or empty",
            f"give {path} a value",
        )
    ]


def _count(path: str, verb: str, names: list[str], node: Node) -> Iterator[Violation]:
    """Without names, counts the fields other than ``name``."""
    low, high = _COUNTS[verb]
    for parent in (item for child in _nodes(node, path) for item in _mappings(child)):
        present = (name for name, child in parent.entries.items() if child.value not in _UNSET)
        set_fields = [name for name in present if (name in names if names else name != "name")]
        if not low <= len(set_fields) <= high:
            message = f"it has {' and '.join(set_fields)}" if set_fields else "a field is missing"
            yield Violation(
                parent, "one-of", message, f"set {verb} {', '.join(names or set_fields)}"
            )


def _unique(paths: list[str], keys: list[str], node: Node) -> Iterator[Violation]:
    """Items are compared by ``keys``, which may have a default: ``protocol=TCP``."""
    items = [item for path in paths for child in _nodes(node, path) for item in _items(child)]
    identities = set()
    fields = [key.partition("=") for key in keys]
    for item in items if len(items) > 1 else ():
        values = [
            (below.value if (below := item.get(name)) else "") or default
            for name, _, default in fields
        ]
        identity = tuple(values or [item.value])
        if identity[0] and identity in identities:
            compared = " and ".join(name for name, _, _ in fields) or "value"
            yield Violation(
                item,
                "duplicate",
                f"another entry has the same {compared}",
                "change or remove one of them",
            )
        identities.add(identity)


def _compare(path: str, verb: str, paths: list[str], node: Node) -> Iterator[Violation]:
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
    if not all(
        quantity.is_quantity(text) and not re.search(r"[eE].{3}|^0\d", text)
        for text in (left, right)
    ):
        return None
    difference = quantity.parse(left) - quantity.parse(right)
    return (difference > 0) - (difference < 0)


def _reference(path: str, verb: str, paths: list[str], node: Node) -> Iterator[Violation]:
    names = [item for child in _nodes(node, path) for item in _items(child)]
    targets = [target for other in paths for target in _nodes(node, other)] if names else []
    target_names = {target.raw for target in targets}
    for name in names:
        if (name.raw in target_names) != (verb == "in") and not any(
            map(_is_replaced, [name, *targets])
        ):
            message = (
                f"{_shown(name)} is {'not' if verb == 'in' else 'also'} in {' or '.join(paths)}"
            )
            remedy = "use the same name in both" if verb == "in" else "change one of them"
            yield Violation(name, "invalid-reference", message, remedy)


def _selects(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
    for selector in _nodes(node, path):
        labels = _nodes(node, paths[0])
        required = selector.plain()
        actual = labels[0].plain() if labels else {}
        if not any(required.values()):
            yield Violation(
                selector, "missing-field", "it is empty", f"select the labels of {paths[0]}"
            )
        elif not selectors.selects(required, actual) and not any(
            map(_is_replaced, [selector, *labels])
        ):
            yield Violation(
                selector,
                "selector-mismatch",
                f"it does not match {paths[0]}",
                "give both the same labels",
            )


def _within(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
    for item in (item for child in _nodes(node, path) for item in _items(child)):
        with suppress(ValueError):  # the format has a constraint of its own
            inner, outer = _network(item.value), _network(node.text(paths[0]) or "")
            if inner.version != outer.version or inner == outer or not inner.subnet_of(outer):
                remedy = "write a smaller range in it"
                yield Violation(
                    item, "contradicting-fields", f"it is not a part of {outer}", remedy
                )


def _reserved(path: str, _: str, paths: list[str], node: Node) -> Iterator[Violation]:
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


_RELATIONS = {
    "in": _reference,
    "not in": _reference,
    "selects": _selects,
    "within": _within,
    "reserved in": _reserved,
}

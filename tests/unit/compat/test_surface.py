"""Users' programs find what the manual of each release shows. Each message shows what such a program would meet.

`releases/` has a listing of each release, made by `record.py`. A listing is never edited.
"""

from __future__ import annotations

import re
from importlib import metadata
from typing import TYPE_CHECKING, Any

import pytest

from tests.unit.compat import surface

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence


WIDER: dict[str | None, str] = {
    "^([0-9.]+(ns|us|µs|ms|s|m|h))+$": "^[0-9.]+ ?[^0-9. ]",
    "^([0-9.]+(ns|us|µs|ms|s|m|h|min|d))+$": "^[0-9.]+ ?[^0-9. ]",
}
"""Patterns that take whatever an old one took, and more."""

SAFER_DEFAULTS = {"k8sha nightly --keep"}
"""Options whose old default did harm. docs/upgrading.md has the step for each."""

MOVED = {"pytest_k8sha.rules.tenancy.guests.access:Access": "pytest_k8sha.extension:Access"}
"""Names that an example imported from a private module. docs/upgrading.md has the step for each."""


def holds(broken: Iterable[str]) -> None:
    """Fails with every line."""
    lines = list(broken)
    if lines:
        pytest.fail("\n".join(["promises to users' programs are broken:", *lines]), pytrace=False)


def narrowed(old: Sequence[str], new: Sequence[str]) -> Iterator[str]:
    """Why a call that the old parameters took is refused by the new ones, or means something else."""
    before, after = _read(old), _read(new)
    takes_args, takes_kwargs = (
        any(p.startswith("*") and len(p) > 1 for p in new),
        any(p.startswith("**") for p in new),
    )
    for name, (place, default) in before.items():
        if name not in after:
            if not (name.startswith("*") or takes_kwargs):
                yield f"no parameter `{name}`"
            elif name.startswith("*") and not (
                takes_kwargs if name.startswith("**") else takes_args
            ):
                yield f"`{name}` is not taken"
            continue
        now, value = after[name]
        if place is not None and now != place:
            yield f"`{name}` is not the argument number {place + 1}"
        if default is not None and value != default:
            yield f"`{name}` is {default} by default, and is {value or 'required'}"
    for name, (_, default) in after.items():
        if name not in before and default is None and not name.startswith("*"):
            yield f"`{name}` is required, and no program of that time gives it"


def _read(parameters: Sequence[str]) -> dict[str, tuple[int | None, str | None]]:
    """Name → its place (None where it is given by name only) and its default (None where it has none)."""
    listed: dict[str, tuple[int | None, str | None]] = {}
    by_name = False
    for index, text in enumerate(parameters):
        name, equals, default = text.partition("=")
        by_name = by_name or name.startswith("*")
        if name != "*":
            listed[name] = None if by_name else index, default if equals else None
    return listed


def missing(path: str) -> str | None:
    """What Python says to a program that imports a path of the old version; None where it imports."""
    module, _, name = path.partition(":")
    try:
        surface.resolve(path)
    except ImportError as error:
        return f"{f'from {module} import {name}' if name else f'import {module}'}: {error}"
    return None


def test_the_names_of_the_api_reference_import(promised: Any) -> None:
    names = [MOVED.get(name, name) for name in promised["names"]]
    holds(filter(None, map(missing, names)))


def test_hooks_give_what_they_gave(promised: Any) -> None:
    """A conftest implements each hook with any of its old parameters."""
    from pytest_k8sha.plugin import hookspecs as newhooks

    def broken() -> Iterator[str]:
        for name, old in promised["hooks"].items():
            hook = getattr(newhooks, name, None)
            if hook is None:
                yield f"{name}: pytest knows no such hook"
                continue
            yield from (
                f"{name}: no parameter `{lost}`"
                for lost in sorted(set(old) - set(surface.parameters(hook)))
            )

    holds(broken())


def test_fixtures_and_markers_are_there(pytester: pytest.Pytester, promised: Any) -> None:
    """pytest itself lists each fixture, for as long as it lived at least, and each marker with its parameters."""
    pytester.makepyfile("def test_nothing(promised: Any): pass")
    scopes = ("function", "class", "module", "package", "session")

    def broken() -> Iterator[str]:
        listed = pytester.runpytest_inprocess("--fixtures", "-p", "no:cacheprovider").stdout.str()
        fixtures = dict(re.findall(r"^(\w+)(?: \[(\w+) scope\])? -- ", listed, re.MULTILINE))
        for name, scope in promised["fixtures"].items():
            if name not in fixtures:
                yield f"fixture '{name}' not found"
            elif scopes.index(fixtures[name] or "function") < scopes.index(scope):
                yield f"fixture '{name}' has the scope {fixtures[name] or 'function'}, which one of {scope} cannot use"
        listed = pytester.runpytest_inprocess("--markers", "-p", "no:cacheprovider").stdout.str()
        for name, old in promised["markers"].items():
            line = re.search(rf"^@pytest\.mark\.({name}\(.*)", listed, re.MULTILINE)
            if line is None:
                yield f"'{name}' not found in `markers` configuration option"
            else:
                yield from (
                    f"@pytest.mark.{name}: {why}"
                    for why in narrowed(old, surface.marker(line[1])[1])
                )

    holds(broken())


def test_options_of_pytest_are_taken(promised: Any) -> None:
    """Each option and ini setting is there, of the same type, with every value that it took and the same default."""
    now = surface.Options()

    def broken() -> Iterator[str]:
        for flag, old in promised["options"].items():
            if flag not in now.flags:
                yield f"pytest: error: unrecognized arguments: {flag}"
                continue
            new = now.flags[flag]
            yield from (
                f"pytest {flag} {choice}: invalid choice"
                for choice in set(old["choices"]) - set(new["choices"])
            )
            for word in ("action", "default", "nargs", "dest"):
                if old.get(word) != new.get(word):
                    yield f"pytest {flag}: its {word} was {old.get(word)!r}, and is {new.get(word)!r}"
        for name, old in promised["settings"].items():
            if name not in now.settings:
                yield f"pytest.ini: Unknown config option: {name}"
            elif old != now.settings[name]:
                yield f"pytest.ini: {name} was {old}, and is {now.settings[name]}"

    holds(broken())


def test_commands_take_what_they_took(promised: Any) -> None:
    """Every command, flag and argument of `k8sha` is there and takes the same values; none is newly required."""
    now = surface.commands()

    def changed(what: str, old: Mapping[str, Any], new: Mapping[str, Any]) -> Iterator[str]:
        if lost := set(old.get("choices", ())) - set(new.get("choices", old.get("choices", ()))):
            yield f"{what}: {', '.join(sorted(lost))} is not one of {', '.join(new['choices'])}"
        if new["type"] not in {old["type"], "text"}:
            yield f"{what} was a {old['type']}, and is a {new['type']}"
        for word in ("values", "repeatable", "default"):
            is_intended = word == "default" and what in SAFER_DEFAULTS
            if old.get(word) != new.get(word) and not is_intended:
                yield f"{what}: {word} was {old.get(word)}, and is {new.get(word)}"
        if new.get("required") and not old.get("required"):
            yield f"{what} is missing"

    def broken() -> Iterator[str]:
        for command, old in promised["commands"].items():
            if command not in now:
                yield f"{command}: no such command"
                continue
            new = now[command]
            for flag, row in old["options"].items():
                if flag not in new["options"]:
                    yield f"{command}: no such option: {flag}"
                else:
                    yield from changed(f"{command} {flag}", row, new["options"][flag])
            for flag in new["options"].keys() - old["options"].keys():
                if new["options"][flag].get("required"):
                    yield f"{command}: missing option {flag}"
            for index, row in enumerate(old["arguments"]):
                if index >= len(new["arguments"]):
                    yield f"{command}: got unexpected extra argument (number {index + 1})"
                else:
                    yield from changed(
                        f"{command}, argument {index + 1}", row, new["arguments"][index]
                    )
            if any(
                further.get("required") for further in new["arguments"][len(old["arguments"]) :]
            ):
                yield f"{command}: missing argument"

    holds(broken())


def test_files_that_were_valid_are_valid(promised: Any) -> None:
    """By its JSON Schema each kind of file has every field that it had, takes every value that it took, requires no
    more, and means the same where a field is left out."""
    from pytest_k8sha.cli.schema import KINDS, of

    def broken() -> Iterator[str]:
        for kind, old in promised["files"].items():
            if kind not in KINDS:
                yield f"k8sha schema {kind}: no such kind of file"
                continue
            new = surface.fields(of(kind))
            for path, row in old.items():
                if path not in new:
                    yield f"{kind} file: {path} is not known"
                    continue
                for value in row["values"]:
                    if not any(_covers(wide, value) for wide in new[path]["values"]):
                        yield f"{kind} file: {path or 'the file'} was {value}, and must be {new[path]['values']}"
                if "default" in row and row["default"] != new[path].get("default"):
                    yield f"{kind} file: {path} without a value is {new[path].get('default')}, not {row['default']}"
            for path, row in new.items():
                above = path.removesuffix("[]").removesuffix(".*").rpartition(".")[0]
                if (
                    row.get("required")
                    and not old.get(path, {}).get("required")
                    and (path in old or above in old)
                ):
                    yield f"{kind} file: {path} is required"

    holds(broken())


def _covers(wide: Mapping[str, Any], value: Mapping[str, Any]) -> bool:
    """Whether one set of limits lets everything through that another one does."""
    if (
        "type" in wide
        and wide["type"] != value.get("type")
        and (wide["type"], value.get("type")) != ("number", "integer")
    ):
        return False
    allowed = wide.get("enum", [wide["const"]] if "const" in wide else None)
    if allowed is not None and not set(value.get("enum", [value.get("const")])) <= set(allowed):
        return False
    return (
        all(
            wide[word] <= value.get(word, float("-inf"))
            for word in surface.LIMITS
            if wide.get(word)
        )
        and all(
            wide[word] >= value.get(word, float("inf")) for word in surface.TOPS if word in wide
        )
        and all(
            wide[word] == WIDER.get(value.get(word), value.get(word))
            for word in ("pattern", "format")
            if word in wide
        )
    )


def test_checks_keep_their_ids(promised: Any) -> None:
    """Every check has its id and is in its suite."""
    from pytest_k8sha.core.catalogue.declaration import Catalogue
    from pytest_k8sha.core.settings import bundled

    now = {id_: spec.suite for id_, spec in Catalogue.of([bundled("suites")]).checks.items()}
    holds(
        f"k8sha run --suite {suite} --check {id_}: {f'it is in {now[id_]}' if id_ in now else 'there is no such check'}"
        for id_, suite in promised["checks"].items()
        if now.get(id_) != suite
    )


def test_environment_variables_are_read(promised: Any) -> None:
    """Each variable that the options page names is among those that are read."""
    from pytest_k8sha.core.settings import ENVIRONMENT

    holds(f"{name} is not read" for name in promised["environment"] if name not in ENVIRONMENT)


def test_distribution_offers_what_it_offered(promised: Any) -> None:
    """`pip install pytest-k8sha[EXTRA]`, the command, and the entry point by which pytest finds the plugin."""
    package = metadata.distribution("pytest-k8sha")
    points = {(point.group, point.name) for point in package.entry_points}
    old = promised["distribution"]
    groups = {"console_scripts": old["scripts"], "pytest11": old["pytest11"]}
    lost = [
        f"entry point {group}: {name}"
        for group, names in groups.items()
        for name in names
        if (group, name) not in points
    ]
    extras = set(package.metadata.get_all("Provides-Extra") or ())
    holds([*lost, *(f"no extra {name}" for name in old["extras"] if name not in extras)])

"""Compares the expected objects with the actual ones, and puts each object into one of six classes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import normalize
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge


class Class(StrEnum):
    """The state of an object after the restore. *missing*, *different* and *unknown* are failures."""

    EQUAL = "restored-equal"
    DIFFERENT = "restored-different"
    MISSING = "missing"
    SKIPPED = "skipped-by-rule"
    EXTRA = "extra"
    UNKNOWN = "unknown"


FAILING = (Class.DIFFERENT, Class.MISSING, Class.UNKNOWN)
_CODES = {
    Class.DIFFERENT: "differs-from-backup",
    Class.MISSING: "missing-object",
}


@dataclass
class Completeness:
    """The class of each object, with details. ``orphans`` lost their owner references."""

    classes: dict[Key, tuple[Class, str]] = field(default_factory=dict)
    orphans: list[Key] = field(default_factory=list)

    @property
    def counts(self) -> Counter[Class]:
        return Counter(class_ for class_, _ in self.classes.values())

    @property
    def complete(self) -> bool:
        return not any(self.counts[class_] for class_ in FAILING)

    def doubt(self, unanswered: Mapping[Key, str]) -> None:
        """Marks mismatching objects as unknown if their restore request got no response, since the backup may be
        valid."""
        for key, reason in unanswered.items():
            class_, _ = self.classes[key]
            if class_ in FAILING:
                self.classes[key] = (
                    Class.UNKNOWN,
                    f"its restore request got no response: {reason}",
                )

    def of(self, selected: Class) -> dict[Key, str]:
        """Returns the objects of one class, sorted, each with its reason."""
        return {
            key: reason
            for key, (class_, reason) in sorted(self.classes.items())
            if class_ is selected
        }


def compare(
    expected: Mapping[Key, Object],
    actual: Mapping[Key, Object],
    unlisted: Mapping[str, str] | None = None,
) -> Completeness:
    """Classifies the objects. ``unlisted`` holds the kinds that could not be read (``Kind.group``, or ``*.group`` for a
    whole group), with the reason. Missing objects of those kinds are unknown."""
    completeness = Completeness()
    unlisted = unlisted or {}
    for key, obj in expected.items():
        rule = normalize.skipped(obj)
        if rule:
            completeness.classes[key] = (Class.SKIPPED, rule)
        elif (other := actual.get(key)) is not None:
            completeness.classes[key] = _classify(obj, other)
            had_owner = (obj.get("metadata") or {}).get("ownerReferences")
            if had_owner and not other["metadata"].get("ownerReferences"):
                completeness.orphans.append(key)
        elif reason := unlisted.get(f"{key.kind}.{key.group}") or unlisted.get(f"*.{key.group}"):
            completeness.classes[key] = (Class.UNKNOWN, f"it could not be read: {reason}")
        else:
            completeness.classes[key] = (Class.MISSING, "not found")

    for key, obj in actual.items():
        if key not in expected and not normalize.skipped(obj):
            completeness.classes[key] = (Class.EXTRA, "it has no counterpart in the backup")
    return completeness


def _classify(expected: Object, actual: Object) -> tuple[Class, str]:
    """Returns whether two objects are equal, with the fields that differ.

    Ignores the API version, which depends on how the object was read and not on the object.
    """
    expected = {**expected, "apiVersion": actual.get("apiVersion", expected.get("apiVersion"))}
    paths = normalize.differences(normalize.normal(expected), normalize.normal(actual))
    if paths:
        return (Class.DIFFERENT, listed(paths))
    return (Class.EQUAL, "")


def findings(
    completeness: Completeness, remedy: str = "", remedy_of_different: str = ""
) -> Iterator[Finding]:
    """Yields a finding for every object. With ``remedy_of_different``, the backup itself is compared, without a
    restore."""
    for key, (class_, reason) in sorted(completeness.classes.items()):
        description = f"{class_}: {reason}"
        if class_ is Class.EQUAL:
            yield Finding.passed(key, str(class_))
        elif class_ is Class.UNKNOWN:
            yield Finding.inconclusive(key, description)
        elif class_ in {Class.SKIPPED, Class.EXTRA}:
            yield Finding.skipped(key, description)
        elif class_ is Class.DIFFERENT and remedy_of_different:
            seen = f"the backup differs in {reason}"
            yield Finding.failed(key, seen, remedy=remedy_of_different, code=_CODES[class_])
        else:
            yield Finding.failed(key, description, remedy=remedy, code=_CODES[class_])


def report(
    judge: Judge, completeness: Completeness, *, remedy: str = "", remedy_of_different: str = ""
) -> None:
    """Adds the `findings` and the counts to the report."""
    judge.add(findings(completeness, remedy, remedy_of_different))
    judge.table(
        "completeness",
        [{"class": str(class_), "objects": completeness.counts[class_]} for class_ in Class],
    )
    if completeness.orphans:
        judge.measure("objects that lost their owners", len(completeness.orphans), "objects")

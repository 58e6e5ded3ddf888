"""Indexes that match many selectors with many sets of labels without comparing all pairs."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import islice
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from pytest_k8sha.clusters.kube.selectors import selects
from pytest_k8sha.core.grouping import grouped

if TYPE_CHECKING:
    Selector = Mapping[str, Any] | None
    Term = tuple[str, str | None]
    """A label with its value, or with None for any value."""

T = TypeVar("T")


def _requirements(selector: Mapping[str, Any]) -> Iterator[list[Term]]:
    """Lists of terms; labels that match the selector have one term of each list."""
    for key, value in (selector.get("matchLabels") or {}).items():
        yield [(key, value)]

    for rule in selector.get("matchExpressions") or []:
        if rule.get("operator") == "In":
            yield [(rule.get("key", ""), value) for value in rule.get("values") or []]
        elif rule.get("operator") == "Exists":
            yield [(rule.get("key", ""), None)]


def _terms(labels: Mapping[str, str]) -> list[Term]:
    return [*labels.items(), *((key, None) for key in labels)]


class LabelIndex(Generic[T]):
    """Items with labels, looked up by a LabelSelector."""

    def __init__(self, items: Iterable[tuple[Mapping[str, str], T]]) -> None:
        self.items = list(items)
        positions = grouped(
            (term, at) for at, (labels, _) in enumerate(self.items) for term in _terms(labels)
        )
        self._terms = positions.keys()
        # sets are large, and few terms are used.
        self._positions = cache(lambda term: set(positions.get(term, ())))

    def has_key(self, key: str) -> bool:
        return (key, None) in self._terms

    def sample(self, key: str, value: str, count: int) -> list[T]:
        """Up to ``count`` items that have a label."""
        return [
            self.items[position][1] for position in islice(self._positions((key, value)), count)
        ]

    def select(self, selector: Selector) -> Iterator[T]:
        """The items that the selector matches, in their order."""
        if selector is None:
            return

        options = [[self._positions(term) for term in terms] for terms in _requirements(selector)]
        fewest = min(options, key=lambda sets: sum(map(len, sets)), default=None)
        positions = set(range(len(self.items))) if fewest is None else set[int]().union(*fewest)
        for sets in options:
            if len(sets) == 1:
                positions &= sets[0]

        for position in sorted(positions):
            labels, item = self.items[position]
            if selects(selector, labels):
                yield item


class SelectorIndex(Generic[T]):
    """Items with a LabelSelector, looked up by labels. Each is filed under its least common requirement."""

    def __init__(self, items: Iterable[tuple[Selector, T]]) -> None:
        self._items = [(selector, item) for selector, item in items if selector is not None]
        requirements = [list(_requirements(selector)) for selector, _ in self._items]
        uses = Counter(term for lists in requirements for terms in lists for term in terms)
        self._positions: defaultdict[Term | None, list[int]] = defaultdict(list)
        for position, lists in enumerate(requirements):
            rarest = min(lists, key=lambda terms: sum(uses[term] for term in terms), default=None)
            anchors: Sequence[Term | None] = (None,) if rarest is None else rarest
            for term in anchors:
                self._positions[term].append(position)

        self._keys = {key for key, _ in uses} | {
            rule.get("key")
            for selector, _ in self._items
            for rule in selector.get("matchExpressions") or []
        }
        self._matches: dict[tuple[tuple[str, str], ...], tuple[int, ...]] = {}

    def matching(self, *label_sets: Mapping[str, str]) -> list[T]:
        """The items whose selector matches any of the sets of labels, in their order."""
        positions: set[int] = set()
        for labels in label_sets if self._items else ():
            used = tuple(label for label in labels.items() if label[0] in self._keys)
            if used not in self._matches:
                candidates = (
                    p for term in (None, *_terms(labels)) for p in self._positions.get(term, ())
                )
                self._matches[used] = tuple(
                    p for p in candidates if selects(self._items[p][0], labels)
                )
            positions.update(self._matches[used])

        return [self._items[position][1] for position in sorted(positions)]

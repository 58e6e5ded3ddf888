"""Finds the values of a pod label that all policies treat alike, so that a search need try only one of them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pytest_k8sha.clusters.expectations import Visitor
    from pytest_k8sha.models.network.admin import AdminPolicy
    from pytest_k8sha.models.network.policy import Policy, Selector


@dataclass(frozen=True)
class LabelValues:
    """Everything that tests the labels of a pod on one connection."""

    policies: Sequence[Policy]
    admin: Sequence[AdminPolicy]
    visitors: Sequence[Visitor]

    def distinct(self, key: str, values: Iterable[str]) -> list[str]:
        """Returns the first of each group of values that no selector and no visitor tells apart."""
        first_of_group: dict[tuple[bool, ...], str] = {}
        for value in values:
            memberships = tuple(value in tested for tested in self._tested_values[key])
            first_of_group.setdefault(memberships, value)
        return list(first_of_group.values())

    @cached_property
    def _tested_values(self) -> defaultdict[str, list[set[str]]]:
        """For each label, the sets of values with which it is compared."""
        tested: defaultdict[str, list[set[str]]] = defaultdict(list)
        for selector in self._pod_selectors():
            for key, value in (selector.match_labels or {}).items():
                tested[key].append({value})
            for expression in selector.match_expressions or []:
                tested[expression.key].append(set(expression.values or []))

        for visitor in self.visitors:
            for key, value in visitor.labels.items():
                tested[key].append({value})
        return tested

    def _pod_selectors(self) -> Iterator[Selector]:
        for policy in self.policies:
            yield policy.spec.pod_selector
            yield from (peer.pod_selector for peer in policy.peers if peer.pod_selector)

        for admin_policy in self.admin:
            subjects = [admin_policy.spec.subject]
            for rule in admin_policy.spec.every_rule:
                subjects.extend(rule.peers)
            yield from (subject.pods.pod_selector for subject in subjects if subject.pods)

"""Ordered lists of rules, into which the policies of every enforcer are compiled."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Literal, NamedTuple

from pytest_k8sha.models.network.conditions import Condition, all_of, any_of, assign, negate

if TYPE_CHECKING:
    from pytest_k8sha.models.network.resolvers import Resolver


class AllowRule(NamedTuple):
    """The part of a policy that a remedy names. ``mistake`` applies if it admits every namespace, and says why."""

    name: str
    mistake: str = (
        "matches clients in every namespace: limit it to the namespaces that connect today"
    )


def without_source(name: str, source: str, ports: str = "") -> AllowRule:
    """A rule that lacks the field ``source``. ``ports`` is a field that may have been meant for another rule."""
    mistake = f'has no "{source}", so it admits every namespace: add "{source}" with the clients that connect today'
    if not ports:
        return AllowRule(name, mistake)

    hint = f'each rule allows on its own, so "{ports}" and "{source}" belong in one rule'
    return AllowRule(name, f"{mistake} ({hint})")


class OrderedRule(NamedTuple):
    """One rule of an ordered list, in which the first match decides. Without a match, the connection is denied."""

    when: Condition
    action: Literal["allow", "deny", "pass"]
    why: str = ""
    default: bool = False
    """Whether it allows the connection only because no policy isolates the pod."""
    rule: AllowRule | None = None


Steps = tuple[OrderedRule, ...]


def allow_all(why: str, *, default: bool = False) -> OrderedRule:
    return OrderedRule(when=True, action="allow", why=why, default=default)


def assign_steps(steps: Iterable[OrderedRule], *resolvers: Resolver) -> Steps:
    """Fills in what the resolvers know, and drops the steps that can then never decide."""
    remaining = []
    for step in steps:
        when = step.when
        for resolve in resolvers:
            when = assign(when, resolve)

        if when is not False:
            remaining.append(step if when is step.when else step._replace(when=when))
        if when is True:
            break
    return tuple(remaining)


def tier(steps: Iterable[OrderedRule]) -> Iterator[OrderedRule]:
    """Removes the steps that pass: what they match skips the rest of these steps."""
    not_passed: Condition = True
    for step in steps:
        if step.action == "pass":
            not_passed = all_of([not_passed, negate(step.when)])
        else:
            yield step._replace(when=all_of([not_passed, step.when]))


def allowed(steps: Iterable[OrderedRule]) -> Condition:
    """Returns when the steps allow a connection."""
    not_denied: Condition = True
    alternatives = []
    for step in steps:
        if step.action == "allow":
            alternatives.append(all_of([not_denied, step.when]))
        else:
            not_denied = all_of([not_denied, negate(step.when)])
    return any_of(alternatives)

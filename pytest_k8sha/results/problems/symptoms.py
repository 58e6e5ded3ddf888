"""Decides whether a finding adds anything to a problem that is already known or accepted."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import ROUTE
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.results.model import severity_rank
from pytest_k8sha.results.problems import joining
from pytest_k8sha.results.problems.cause_table import Cause, cause_table
from pytest_k8sha.results.problems.model import Consequence, Problem
from pytest_k8sha.results.problems.objects import problem_object

if TYPE_CHECKING:
    from pytest_k8sha.results.findings import Offender

_ALL_PORTS = "ingress-not-isolated"
"""The cause code of pods without a NetworkPolicy. No further port can open to them."""
_LIKE_A_PROBE = "allowed-by-policy"
"""The cause code of connections that no probe tried. Accepting the problem accepts them, as it does those of probes."""
_OUTAGES = {*joining.MISSING_REPLICAS, "image-pull-fails", "nodes-not-ready", "backup-job-fails"}
"""These causes have already happened. A status or an event that confirms any other cause, a prediction, is news."""
_MEASURED_TWICE = {"etcd-out-of-space", "repelled-by-anti-affinity"}
"""Two checks report these for one defect, although it is broken now."""


def is_implied(finding: Offender, name: str) -> bool:
    """Whether accepting the cause of a problem accepts this finding of it. It does not for permissions and ports, for a
    symptom that is more urgent or does not always follow from the cause, and for a check without known causes."""
    table = cause_table()
    cause = table.causes.get(name)
    row = table.find(finding)
    if cause is None or row is None or not finding.subject or cause.object == "binding":
        return False

    lists_connections = any(not target.startswith(ROUTE) for target in finding.targets)
    lists_access = lists_connections or finding.claim.holder != finding.name
    if lists_access and not finding.code.startswith((_ALL_PORTS, _LIKE_A_PROBE)):
        return False

    own_cause, _ = row
    if own_cause.consequence < cause.consequence:
        return False

    goes_further = own_cause.name in cause.title_with and not own_cause.suggestion
    is_conditional = own_cause.name in {*cause.only_if, *cause.only_if_marked}
    return not (goes_further or is_conditional)


def is_broken(name: str) -> bool:
    """Whether a cause means that something is broken now. Each further finding of it is then a further outage."""
    cause = cause_table().causes.get(name)
    return cause is not None and cause.consequence is Consequence.BROKEN


def is_about(finding: Offender, name: str) -> bool:
    """Whether a finding is about the object with this name, and not about an object in that namespace or cluster."""
    # All pods of a namespace without a NetworkPolicy are open, so a further one adds nothing.
    if finding.code.startswith(_ALL_PORTS):
        return True
    return str(problem_object(finding, "subject")) == name


def repeated(finding: Offender, name: str, earlier: Sequence[Offender]) -> list[Offender]:
    """Returns the ``earlier`` findings that already show what this finding of another check shows.

    For example, a workload that is known to have one replica also has fewer than three. ``name`` is the cause of the
    finding's problem, and ``earlier`` are findings of the same object or problem. Empty if the finding is news.
    """
    table = cause_table()
    cause = table.causes.get(name)
    if cause is None or not _adds_nothing(finding, cause):
        return []

    # Within one check, the cause codes decide what is new.
    if any(other.check == finding.check for other in earlier):
        return []

    showing_cause = []
    for other in earlier:
        row = table.find(other)
        if (
            row
            and row[0].name == name
            and severity_rank(other.severity) >= severity_rank(finding.severity)
        ):
            showing_cause.append(other)
    return showing_cause


def _adds_nothing(finding: Offender, cause: Cause) -> bool:
    """Whether a finding says no more than the cause of its problem."""
    row = cause_table().find(finding)
    if row is None:
        return False

    own, _ = row
    if own.name in _MEASURED_TWICE and own.name == cause.name:
        return True

    # A claim lacks a recent backup because of the schedule or job that is known to fail.
    if own.name == "no-recent-backup" and finding.symptom_of == cause.name:
        return True

    # The cluster's own report of a known outage. One that affects the whole cluster goes beyond it.
    if own.name in joining.EXPLAINED_BY and not own.cluster_wide:
        has_happened = cause.name in _OUTAGES or cause.name in joining.EXPLAINED_BY
        is_vague = own.name in joining.UNSPECIFIC and cause.consequence is Consequence.BROKEN
        return has_happened or is_vague

    # Here a further check can show a further defect, such as the last ready pod that fails or another way in.
    if cause.consequence in {Consequence.BROKEN, Consequence.EXPOSED}:
        return False
    return is_implied(finding, cause.name) and not cause.parts and cause.object == "subject"


def first_seen(problems: Iterable[Problem], earlier: Iterable[Offender]) -> dict[str, str]:
    """Maps the id of each finding that only repeats an earlier one of another check to when that was first seen."""
    earlier = list(earlier)
    by_id = {old.id: old for old in earlier}
    by_object = grouped(
        ((old.cluster, str(problem_object(old, "subject"))), old) for old in earlier
    )

    since = {}
    for problem in problems:
        # A problem can have findings about further objects, such as the Pending claim of a workload.
        known = [by_id[finding.id] for finding in problem.findings if finding.id in by_id]
        known += by_object.get((problem.cluster, problem.object), ())
        if not known:
            continue
        for finding in problem.findings:
            originals = repeated(finding, problem.cause, known)
            if originals:
                since[finding.id] = min(original.since for original in originals)
    return since

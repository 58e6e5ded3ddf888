"""Gives a patch its verdict after the rehearsal, and says what the copy showed and what it cannot show."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import is_kubernetes_group
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.model import RehearsedPatch
from pytest_k8sha.whatif.change.patches import Trial, places_pods

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.fix import Change, Fix
    from pytest_k8sha.results.problems import Problem


@dataclass
class Recheck:
    """The checks that ran again on the patched copy, and the ids of their findings that did not pass."""

    checks: set[str] = field(default_factory=set)
    failed: set[str] = field(default_factory=set)
    inconclusive: set[tuple[str, str]] = field(default_factory=set)
    """Each is a check and a subject."""

    def has_judged(self, check: str, subject: str) -> bool:
        """Returns whether the check ran again, and was not inconclusive for the subject."""
        return check in self.checks and (check, subject) not in self.inconclusive


def judge_patch(
    problem: Problem, fix: Fix, trial: Trial, recheck: Recheck, rejection: str
) -> RehearsedPatch:
    """Judges a patch that did no harm. ``rejection`` says why an earlier candidate failed."""
    fixed = [finding for finding in problem.findings if finding.fix]
    checked = [finding for finding in fixed if recheck.has_judged(finding.check, finding.name)]
    remaining = [finding for finding in checked if finding.id in recheck.failed]
    # The first finding with a fix shows the cause, so it must go away.
    if remaining and remaining[0] is checked[0]:
        return RehearsedPatch(Verdict.FAILED, f"{remaining[0].check} still fails after it")

    doubts = [describe_effect(effect, problem) for effect in trial.effects]
    if not checked:
        doubts.append(f"a copy cannot show that {fixed[0].check} then passes")
    # One gap of the rehearsal is enough for the reader, but each way in which the patch may do harm is named.
    doubts = [*_risks(fix), *doubts[:1]]

    parts = []
    gains = _describe_gains(fix, trial)
    if gains:
        parts.append(gains)
    elif checked and (remaining or fix_text.unresolved(problem)):
        parts.append("after this, a part of the problem is gone")
    elif checked:
        parts.append("after this, the problem is gone")

    if remaining:
        parts.append(f"{remaining[0].check} still fails")

    replacement = None
    if fix is not problem.fix:
        replacement = fix
        parts.append(f"it replaces a patch that failed ({rejection})")

    verdict = Verdict.INCONCLUSIVE if doubts else Verdict.PASSED
    return RehearsedPatch(verdict, "; ".join([*parts, *doubts]), replacement)


def _risks(fix: Fix) -> list[str]:
    """Returns the harm that a fix may do on a real cluster, although it does none on a copy."""
    risks = [_risk_of_kind(change) for change in fix.changes]
    if fix.assumption:
        risks.insert(0, f"a copy cannot show that {fix.assumption}")
    return [risk for risk in dict.fromkeys(risks) if risk]


def _risk_of_kind(change: Change) -> str:
    """Returns what a copy cannot show about any change to an object of this kind; empty if it shows all."""
    group, _, _ = change.api_version.rpartition("/")
    if change.kind == "NetworkPolicy":
        return (
            "a copy has no traffic, so it cannot show whether this blocks a caller that the dependency map does not "
            "know, or a pod that does not exist yet"
        )
    if group == "rbac.authorization.k8s.io":
        return "a copy cannot show whether an application needs the access that it removes"
    if change.kind == "CronJob":
        return "a copy runs no containers, so it cannot show what the Job does"

    is_custom = not is_kubernetes_group(group)
    if is_custom:
        return f"a copy runs no operator, so it cannot show what the change to the {change.kind} causes"
    return ""


def _describe_gains(fix: Fix, trial: Trial) -> str:
    """Says what the workload survives because of this fix. Empty if the fix cannot be the reason for a gain."""
    is_placement = places_pods(fix)
    is_budget = any(change.kind == "PodDisruptionBudget" for change in fix.changes)

    gains = []
    if trial.drain_gain and (is_placement or is_budget):
        gains.append(trial.drain_gain)
    if trial.loss_gain and is_placement:
        gains.append(trial.loss_gain)
    if not gains:
        return ""

    start = "with the other patches of its workload" if trial.placing_fixes > 1 else "after this"
    return f"{start}, {' and '.join(gains)}"


def describe_effect(effect: Finding, problem: Problem) -> str:
    """Describes an effect of a patch. It names no object of another namespace, since a team's report shows it."""
    namespaces = {"", problem.namespace}
    if problem.fix:
        namespaces.update(change.namespace for change in problem.fix.changes)

    ref = effect.object
    if ref and ref.namespace in namespaces:
        return f"{effect.subject}: {effect.seen}"
    return f"a workload of another namespace: {effect.seen}"

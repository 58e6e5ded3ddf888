"""What the statuses of OpenShift's cluster operators and of the Operator Lifecycle Manager (OLM) mean."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.commands import command, options
from pytest_k8sha.core.finding import Finding, RootCause
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.conditions import condition, conditions_of
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.diagnosis import conditions, polarity
from pytest_k8sha.models.diagnosis.state import IN_PROGRESS
from pytest_k8sha.models.diagnosis.symptom import describe_command

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.diagnosis.state import ClusterState

_CONFIG = "config.openshift.io"
_OLM = "operators.coreos.com"
_CSV = "ClusterServiceVersion"
_PARTS = ("Deployment", "InstallPlan", "Subscription", _CSV)
"""The kinds that make up an operator. The earlier a kind, the closer its failure is to the cause."""
_VERSION_IS_MISSING = "UpgradePending"
"""The state of a Subscription whose current ClusterServiceVersion does not exist. Only then does OLM plan again."""
_DELETE_PLAN = "delete that InstallPlan: OLM never retries it, but creates a new one"
_SUBSCRIBE_AGAIN = (
    "save the name and spec of the Subscription. Delete it, the ClusterServiceVersion in its status.currentCSV, and "
    "any version that this one replaces; the operator stops, and its custom resources stay. Create the Subscription "
    "again. Deleting only the InstallPlan removes the error, and installs nothing"
)


def corrected(state: ClusterState, findings: Iterable[Finding]) -> list[Finding]:
    """Returns the findings to report. On a cluster without these kinds, they stay as they are."""
    reported = without_copies(state, list(findings))
    for rule in (
        with_failed_install_plans,
        with_failed_operators,
        with_disconnected_updates,
        with_blocked_upgrades,
    ):
        reported = list(rule(state, reported))
    return reported


def without_copies(state: ClusterState, findings: list[Finding]) -> list[Finding]:
    """OLM copies a ClusterServiceVersion, with its phase, to each namespace that the operator watches."""
    versions = state.of_kind(_OLM, _CSV)
    copies = {ObjectRef.of(csv) for csv in versions if value_at(csv, "status.reason") == "Copied"}
    return [finding for finding in findings if finding.object not in copies]


def with_failed_install_plans(state: ClusterState, findings: list[Finding]) -> Iterator[Finding]:
    """A Subscription may only say that its InstallPlan failed. The error is in the status of that plan."""
    failed = {}
    for subscription in state.of_kind(_OLM, "Subscription"):
        if condition(subscription, "InstallPlanFailed").get("status") == "True":
            failed[ObjectRef.of(subscription)] = subscription

    for finding in findings:
        if finding.object is None or finding.object not in failed or not finding.is_failed:
            yield finding
            continue

        scope = options(namespace=finding.object.namespace)
        describe = command("kubectl describe installplans.operators.coreos.com {}", scope)
        is_pending = value_at(failed[finding.object], "status.state") == _VERSION_IS_MISSING
        remedy = (
            f"correct the error in the conditions of the failed InstallPlan, which `{describe}` shows. Then "
            f"{_DELETE_PLAN if is_pending else _SUBSCRIBE_AGAIN}"
        )
        yield replace(finding, remedy=remedy)


def with_failed_operators(state: ClusterState, findings: list[Finding]) -> Iterator[Finding]:
    """Gives the failures of the parts of one operator the same root cause."""
    by_operator = grouped((_operator_of(state, finding), finding) for finding in findings)
    for operator, parts in by_operator.items():
        if operator is None:
            yield from parts
            continue

        # A pod says more than the conditions of its Deployment.
        first = min(parts, key=lambda f: (_PARTS.index(_kind(f)), f.code == conditions.CODE))
        title = (
            f"The operator {operator.namespace}/{operator.name} reports a failure: {first.cause}"
        )
        cause = RootCause("operator-failed", title, first.remedy, operator)
        for finding in parts:
            yield replace(finding, caused_by=cause)


def _kind(finding: Finding) -> str:
    return finding.object.kind if finding.object else ""


def _operator_of(state: ClusterState, finding: Finding) -> ObjectRef | None:
    """Returns the package that a failed part belongs to. None if the failure has another cause, such as its node."""
    ref = finding.object
    if ref is None or ref.kind not in _PARTS or not finding.is_failed or finding.caused_by:
        return None

    group = ref.api_version.partition("/")[0]
    obj = state.find(group, ref.kind, ref.name, ref.namespace)
    if obj is None:
        return None

    # OLM labels each part with operators.coreos.com/PACKAGE.NAMESPACE, and may shorten the namespace.
    for part in (obj, *state.owners(obj)):
        for key in sorted(labels_of(part)):
            prefix, _, name = key.partition("/")
            if prefix == _OLM:
                return ObjectRef("Operator", name.rsplit(".", 1)[0], ref.namespace, api_version="")
    return None


def with_disconnected_updates(state: ClusterState, findings: list[Finding]) -> Iterator[Finding]:
    """A cluster without access to the update service cannot list its updates, and is not broken."""
    disconnected = set()
    for version in state.of_kind(_CONFIG, "ClusterVersion"):
        failed = polarity.failed(conditions_of(version))
        if [item["type"] for item in failed] == ["RetrievedUpdates"]:
            disconnected.add(ObjectRef.of(version))

    for finding in findings:
        is_harmless = finding.object in disconnected and finding.code == conditions.CODE
        yield replace(finding, suggestion=True) if is_harmless else finding


def with_blocked_upgrades(state: ClusterState, findings: list[Finding]) -> Iterator[Finding]:
    """Adds what keeps the cluster from its next minor version."""
    yield from findings

    # The ClusterVersion repeats what the cluster operators report.
    for obj in _not_upgradeable(state, "ClusterOperator") or _not_upgradeable(
        state, "ClusterVersion"
    ):
        yield Finding.failed(
            obj,
            conditions.describe(condition(obj, "Upgradeable")),
            code="not-upgradeable",
            remedy=f"before the next minor upgrade, follow the condition Upgradeable in {describe_command(obj)}",
        )


def _not_upgradeable(state: ClusterState, kind: str) -> list[Object]:
    blocking = []
    for obj in state.of_kind(_CONFIG, kind):
        upgradeable = condition(obj, "Upgradeable")
        since = seconds_or_zero(upgradeable.get("lastTransitionTime"))

        # An operator also refuses an upgrade while it rolls out a change.
        is_busy = condition(obj, "Progressing").get("status") == "True"
        is_lasting = not is_busy and state.age(obj, since) >= IN_PROGRESS
        if upgradeable.get("status") == "False" and is_lasting:
            blocking.append(obj)
    return blocking

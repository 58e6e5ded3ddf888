"""How quickly an autoscaler removes replicas when the measured load drops.

By default the API waits for 300 s, and may then remove all replicas above the minimum at once. An autoscaler with a
shorter window must remove fewer replicas at a time:
https://kubernetes.io/docs/tasks/run-application/horizontal-pod-autoscale/#configurable-scaling-behavior
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, with_fixes
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.autoscalers import min_active_replicas
from pytest_k8sha.models.workloads import remedies, scale_to_zero
from pytest_k8sha.models.workloads.controls import CAPACITY
from pytest_k8sha.models.workloads.model import Inventory, subject
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.manifests import Manifests

WINDOW = 300
"""The default stabilization window for scaling down, in seconds."""

POLICIES: tuple[Mapping[str, Any], ...] = ({"type": "Percent", "value": 100, "periodSeconds": 15},)
"""The default scale-down policies."""

LOOK = 15
"""Seconds between two evaluations of the metrics (``--horizontal-pod-autoscaler-sync-period``)."""

DIP = 60
"""The duration in seconds of a transient drop in load, such as when clients restart or the network or metrics are
briefly unavailable. It is also the shortest window in the Kubernetes documentation."""


def window(scaler: Object) -> int:
    """The stabilization window in seconds: the highest recommendation within it is used."""
    seconds = _scale_down_behavior(scaler).get("stabilizationWindowSeconds")
    return WINDOW if seconds is None else int(seconds)


def _dips_in(manifests: Manifests) -> Iterator[Finding]:
    scalers = [
        scaler
        for scaler in manifests.inventory.autoscalers
        if scaler["kind"] == "HorizontalPodAutoscaler"
    ]
    return dips(replace(manifests.inventory, autoscalers=scalers))


@check(
    "AVL-HPA-003",
    "An autoscaler removes at most half of the replicas during a short dip in the load",
    severity="medium",
    impact="observe",
    why="Reconnecting clients or a gap in the metrics look like a drop in load, and the removed replicas are "
    "missing when the load returns.",
    remedy=(
        "Keep the default stabilization window of 300 s, or let the autoscaler remove only a few replicas at a time."
    ),
    controls=CAPACITY,
    on_manifests=_dips_in,
    causes=[
        Cause(
            "scales-down-too-fast",
            "hygiene",
            "{object} can remove most replicas during a short dip in the load",
        )
    ],
    on_copy="configuration",
)
def check_scale_down(inventory: Inventory, judge: Judge) -> None:
    """The check is read-only. After 60 s without measured load, the autoscaler's stabilization window
    and policies must keep at least half of the maximum replicas. The API defaults keep all of them,
    because they wait for 300 s.
    """
    judge.add(with_fixes(inventory, dips(inventory), _fix))


def dips(inventory: Inventory) -> Iterator[Finding]:
    """Each autoscaler keeps half of its maximum of replicas through a dip of `DIP` seconds in the load. Raises
    `NotEvaluated` where there is no autoscaler."""
    require(inventory.autoscalers, "HorizontalPodAutoscaler")
    field = "spec.behavior.scaleDown.stabilizationWindowSeconds"
    slower = "have its policies remove fewer replicas at a time, such as 10 percent in 60 s"
    remedy = f"set {field}: {WINDOW}, its default; or at least {DIP}, or {slower}"

    for scaler in inventory.autoscalers:
        most = int(scaler["spec"]["maxReplicas"])
        left = _replicas_after_dip(scaler)
        remaining = f"{left} of {most} replicas are left after {DIP} s without measured load"
        yield Finding.that(
            left * 2 >= most,
            scaler,
            f"stabilizationWindowSeconds {window(scaler)}: {remaining}",
            rule=f"an autoscaler removes no more than half of its replicas within {DIP} s",
            remedy=remedies.for_autoscaler(scaler, remedy),
            code="scale-down-too-fast",
            field=field,
        )


def _scale_down_behavior(scaler: Object) -> Mapping[str, Any]:
    return (scaler["spec"].get("behavior") or {}).get("scaleDown") or {}


def _replicas_after_dip(scaler: Object) -> int:
    """Returns how many of ``maxReplicas`` remain after the dip, using the controller's algorithm
    (``calculateScaleDownLimitWithBehaviors``)."""
    rules = _scale_down_behavior(scaler)
    replicas = int(scaler["spec"]["maxReplicas"])
    least = min_active_replicas(scaler)
    if rules.get("selectPolicy") == "Disabled":
        return replicas

    removed: dict[int, int] = {}  # by the second of each evaluation
    for moment in range(LOOK, DIP + 1, LOOK):
        if moment <= window(scaler):
            continue  # the last high recommendation is still within the window

        kept = []
        for policy in rules.get("policies") or POLICIES:
            period_start = moment - policy["periodSeconds"]
            in_period = sum(count for when, count in removed.items() if when > period_start)
            kept.append(_kept_by(policy, replicas + in_period))

        # The policy with the smallest change keeps the most replicas.
        limit = max(kept) if rules.get("selectPolicy") == "Min" else min(kept)
        removed[moment] = replicas - max(least, min(replicas, limit))
        replicas -= removed[moment]
    return replicas


def _kept_by(policy: Mapping[str, Any], before: int) -> int:
    """Returns how many replicas a policy keeps of those at the start of its period."""
    value = int(policy["value"])
    if policy["type"] == "Pods":
        return before - value

    # Rounded down. The controller uses floating point, in which 20 reduced by 80 percent is just below 4.
    return int(before * (1 - value / 100))


def _fix(planner: Planner, result: Finding) -> Fix | None:
    """Restores the default stabilization window, unless a generator would revert the change."""
    scaler = planner.object(result)
    if scale_to_zero.source_of(scaler):
        return None

    body = {"spec": {"behavior": {"scaleDown": {"stabilizationWindowSeconds": WINDOW}}}}
    summary = f"Let {subject(scaler)} wait {WINDOW} s, the default, before it removes replicas."
    return Fix(summary, (changes.patch(scaler, body, "merge"),))

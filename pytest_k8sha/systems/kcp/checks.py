"""Checks the Workspaces and APIBindings of the kcp workspace that the context names. Read-only."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.controls import ACCESS_CONTROL
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.extension import Cause, check, value_at
from pytest_k8sha.lint.for_systems.guest_rules import UNUSABLE, at, judge_objects
from pytest_k8sha.systems.kcp import API_BINDING, WORKSPACE
from pytest_k8sha.systems.kcp.lint_rules import RULES

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Finding, Judge, Object, Scope

PHASES = {"Workspace": "Ready", "APIBinding": "Bound"}


def _status(obj: Object, _: Scope) -> Iterator[Finding]:
    phase = value_at(obj, "status.phase") or "missing"
    conditions = conditions_of(obj)
    failing = [entry for entry in conditions if entry["status"] == "False"]
    if phase != PHASES[obj["kind"]] or any(entry.get("severity") == "Error" for entry in failing):
        details = [
            f"{entry['type']} is False ({entry.get('reason', 'no reason')})" for entry in failing
        ]
        details += [
            f"it waits for the initializer {name}"
            for name in value_at(obj, "status.initializers") or []
        ]
        message = "; ".join([f"its phase is {phase}", *details])
        yield UNUSABLE.failed(
            "not-ready", at(obj, "status"), message, "read the messages of its conditions"
        )


@check(
    "TEN-KCP-001",
    "Every kcp Workspace and APIBinding is ready, and no API provider controls the workspace",
    severity="high",
    impact="observe",
    why="An accepted claim lets another workspace act in this one. A workspace that is still initializing may lack its "
    "policies.",
    remedy="Accept permission claims only with a selector, and repair the controllers of pending initializers.",
    controls=ACCESS_CONTROL,
    requires=[f"kind:apibindings.{API_BINDING[0]}"],
    causes=[
        Cause("kcp-not-ready", "broken", "{object} {is|are} not ready"),
        Cause(
            "kcp-broad-claim",
            "exposed",
            "{object} {gives|give} an API provider control of the workspace",
            code="broad-claim",
        ),
    ],
)
def check_workspaces(judge: Judge, cluster: ConnectedCluster) -> None:
    """The check fails if:

    - a Workspace or APIBinding is not ready;
    - a binding accepts a claim on all Secrets or role bindings.
    """
    judge_objects(judge, cluster, RULES, {WORKSPACE: [_status], API_BINDING: [_status]})


CHECKS = [check_workspaces]

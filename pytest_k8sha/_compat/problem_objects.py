"""The functions of `pytest_k8sha.reports.problems.objects` that returned objects as text."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.reports.findings import BINDINGS
from pytest_k8sha.reports.legacy_findings import parse_ref
from pytest_k8sha.reports.ownership.owners import namespace_of_ref
from pytest_k8sha.reports.problems.objects import problem_object

if TYPE_CHECKING:
    from pytest_k8sha.reports.findings import Offender


def object_of(finding: Offender, scope: str) -> str:
    return str(problem_object(finding, scope))


def namespace_in(name: str) -> str:
    return namespace_of_ref(parse_ref(name))


def binding_of(finding: Offender) -> str:
    return str(finding.find(*BINDINGS) or "")


def user_of(finding: Offender) -> str:
    user = finding.find("User")
    return user.name if user else ""


def autoscaler_of(finding: Offender) -> str:
    if finding.code != "single-replica":
        return ""
    return str(finding.find("HorizontalPodAutoscaler") or "")

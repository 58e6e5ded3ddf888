"""Validates the resource modifiers of a restore plan when the plan is loaded, before any check runs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.systems.velero import modifiers

if TYPE_CHECKING:
    from pytest_k8sha.experiments.backups.plan import Plan


def _validate_modifiers(plan: Plan) -> None:
    if plan.velero and plan.velero.modifiers:
        modifiers.load(plan.velero.modifiers)


RESTORE_PLAN_VALIDATORS = [_validate_modifiers]

"""The rules of ``k8sha lint`` for Argo Workflows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.extension import LintRules, lint_rule
from pytest_k8sha.systems.argo_workflows import GROUP, KINDS
from pytest_k8sha.systems.argo_workflows.references import CANNOT_START, broken_references
from pytest_k8sha.systems.argo_workflows.scripts import CANNOT_FAIL, INEFFECTIVE, script_mistakes

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope


@lint_rule(CANNOT_START, CANNOT_FAIL, INEFFECTIVE, kinds=[(GROUP, kind) for kind in KINDS])
def mistakes(obj: Object, scope: Scope) -> list[Finding]:
    return [*broken_references(obj, scope), *script_mistakes(obj, scope)]


LINT_RULES = [LintRules.of(__name__)]

"""The rules of ``k8sha lint`` for Argo Workflows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.systems.argo_workflows import GROUP, KINDS
from pytest_k8sha.systems.argo_workflows.references import broken_references
from pytest_k8sha.systems.argo_workflows.scripts import script_mistakes

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.extension import Object
    from pytest_k8sha.rules.lint.containers.pods import Scope


def mistakes(obj: Object, scope: Scope) -> list[Finding]:
    return [*broken_references(obj, scope), *script_mistakes(obj, scope)]


LINT_RULES = [LintRules(objects={(GROUP, kind): mistakes for kind in KINDS})]

"""Reports the charts and kustomizations that their program refuses."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.engine.finding import LintFinding, Rule
from pytest_k8sha.lint.sources import unrendered
from pytest_k8sha.lint.sources.render_result import RenderResult, Status

if TYPE_CHECKING:
    from pytest_k8sha.lint.sources.roots import Rendering

NOT_RENDERABLE = Rule(
    "LNT-121",
    "error",
    "A chart or kustomization that helm or kustomize refuses",
    "Nothing in it can be deployed, and none of its objects was checked. A failure that may come from a missing "
    "value, as in a chart that uses `lookup`, is broken only if the revision of `--since` or the baseline rendered. "
    "Values are not validated against a schema that refers to another document, because helm would download it.",
    "render it by hand to see the program's error, and correct that",
)


@dataclass
class Renderings:
    """The outcomes of all charts and kustomizations. Each is named by its folder and, if it has one, its release."""

    refused: dict[str, LintFinding] = field(default_factory=dict)
    undecided: dict[str, LintFinding] = field(default_factory=dict)
    """The findings that count only if an earlier revision rendered."""
    renderable: set[str] = field(default_factory=set)
    """Those that render, at least with placeholders for the values that the user supplies."""

    def regressions(self, renderable_before: Collection[str]) -> list[LintFinding]:
        """Returns a finding for each undecided failure that an earlier revision does not have."""
        return [finding for name, finding in self.undecided.items() if name in renderable_before]


@lint_rule(NOT_RENDERABLE, files="charts and kustomizations")
def judge(renderings: Iterable[Rendering]) -> Renderings:
    """Sorts the outcomes of all renderings, and makes a finding of each failure."""
    result = Renderings()
    for rendering in renderings:
        outcome = rendering.outcome
        if outcome is None:
            continue

        release = "/".join(filter(None, (rendering.release.namespace, rendering.release.name)))
        folder = os.path.relpath(rendering.package.folder)
        name = f"{folder} ({release})" if release else folder
        if outcome.status in {Status.RENDERED, Status.NEEDS_VALUE}:
            result.renderable.add(name)
        elif outcome.status is Status.UNDECIDED:
            outcome = replace(outcome, reason="it rendered before this change, and now it does not")
            result.undecided[name] = _finding(rendering, outcome, release)
        elif outcome.status is Status.REFUSED and not _has_other_finding(rendering):
            result.refused[name] = _finding(rendering, outcome, release)

    # Several clusters may deploy a folder under one name, and not all of them need fail.
    result.renderable -= result.undecided.keys()
    return result


def _has_other_finding(rendering: Rendering) -> bool:
    """Whether LNT-001 already reports the cause, at its line."""
    for file in rendering.package.manifests:
        text = unrendered.text_of(file)
        if unrendered.KIND.search(text) and unrendered.syntax_errors(file, text):
            return True
    return bool(rendering.package.problems)


def _finding(rendering: Rendering, outcome: RenderResult, release: str) -> LintFinding:
    package = rendering.package
    file, line = outcome.position or (package.file, 1)
    kind = "chart" if package.file.name == unrendered.CHART else "kustomization"
    subject = f"{kind} {package.folder}" + (f", as deployed to {release}" if release else "")

    remedy = f"run `{outcome.command}` to see the error"
    if rendering.release.path is not None:
        remedy += ", with the values or patches of the release"
    if outcome.hint:
        remedy += f"; {outcome.hint}"

    finding = NOT_RENDERABLE.finding(str(file), line, 1, "", f"{subject}: {outcome.reason}")
    return replace(finding, remedy=remedy, code=f"refused:{release}" if release else "refused")

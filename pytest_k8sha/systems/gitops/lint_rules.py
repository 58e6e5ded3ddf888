"""The rule for the order in which Flux and Argo CD deploy a repository to an empty cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.extension import LintRules, Rule, lint_rule
from pytest_k8sha.lint.engine.finding import LintFinding, Severity
from pytest_k8sha.lint.sources.unrendered import parsed, text_of
from pytest_k8sha.systems.gitops.first_sync import analysis, argo_cd, repository
from pytest_k8sha.systems.gitops.first_sync.bootstrap import BootstrapFiles
from pytest_k8sha.systems.gitops.first_sync.model import APPLICATION, MALFORMED, Resource
from pytest_k8sha.systems.gitops.first_sync.problems import DEPENDENCY_CYCLE, SyncProblem

if TYPE_CHECKING:
    from pytest_k8sha.lint.sources.files import Texts
    from pytest_k8sha.systems.gitops.first_sync.model import Installation

FIRST_SYNC = Rule(
    "LNT-125",
    "error",
    "A first sync that cannot end",
    "An object needs a CRD, a namespace or another object that Flux or Argo CD applies only after it. "
    "A running cluster has both, so this shows only when the cluster is rebuilt. "
    "It is a warning if it follows from the name or the values of a remote chart, or if Argo CD may run out of "
    "retries. It is a note if a script, a helmfile or Terraform in the repository seems to install what is needed. "
    "RST-CLU-003 describes the order.",
    "deploy what is needed earlier, or what needs it later",
)


@lint_rule(FIRST_SYNC, files="all that the releases of Flux and Argo CD deploy")
def first_sync(texts: Texts, unknown: list[tuple[str, str, str]]) -> Iterator[LintFinding]:
    """Follows each cluster of a repository from its entry point."""
    reasons: dict[str, str] = {}
    entries = repository.read(texts, reasons)
    deployed = {file for entry in entries for file in entry.deployed | entry.inputs}
    bootstraps = {entry.top: BootstrapFiles(entry.top, deployed) for entry in entries}

    for entry in entries:
        installation = entry.installation
        bootstrap = bootstraps[entry.top]
        try:
            for text in _argo_cd_settings(installation, texts, bootstrap):
                installation.health_checks |= argo_cd.health_checks_in(text)
            problems = analysis.problems_of(installation, bootstrap.sign_of)
        except MALFORMED:
            reasons[str(next(iter(installation.syncs)))] = repository.UNEXPECTED_TYPE
            continue

        for problem in problems:
            if problem.cause != DEPENDENCY_CYCLE:  # the rules of Flux report it
                yield _finding(problem)

    unknown += [(FIRST_SYNC.id, subject, reason) for subject, reason in reasons.items()]


def _argo_cd_settings(
    installation: Installation, texts: Texts, bootstrap: BootstrapFiles
) -> Iterator[str]:
    """Yields the texts that may configure Argo CD, if an Application deploys files of the repository."""
    syncs = installation.syncs.values()
    if not any(sync.resource.kind == APPLICATION and sync.resources for sync in syncs):
        return

    yield from (text.text for text in texts.texts)
    yield from bootstrap.texts.values()
    for rendering in texts.renderings:
        if rendering.obstacle:
            yield from map(text_of, rendering.package.inputs)


def _finding(problem: SyncProblem) -> LintFinding:
    severity: Severity = "error" if problem.is_certain else "warning"
    if problem.may_be_bootstrapped:
        severity = "note"

    sync = problem.sync.resource
    user = problem.need.user
    position = _position(user) if isinstance(user, Resource) else None
    position = position or _position(sync) or (str(next(iter(sync.files), ".")), 0, 0)
    message = f"{sync.key}: {problem.message}"
    ref = ObjectRef.of(sync.obj)
    return LintFinding(
        *position, FIRST_SYNC, severity, "", message, problem.remedy, code=problem.code, object=ref
    )


def _position(resource: Resource) -> tuple[str, int, int] | None:
    """Returns the file, line and column of the kind in the manifest of a resource."""
    key = resource.key
    for file in resource.files:
        text = text_of(file)
        if key.name not in text:
            continue

        for document in parsed(text)[0]:
            root = document.root
            if (root.text("kind"), root.text("metadata", "name")) == (key.kind, key.name):
                return str(file), *root.entries["kind"].key_place
    return None


LINT_RULES = [LintRules.of(__name__, repositories=(first_sync,))]

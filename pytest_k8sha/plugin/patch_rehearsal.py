"""After the checks, rehearses the patches of each cluster on a copy, and records which of them may be shown."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha import reports
from pytest_k8sha.core import processes, temporary
from pytest_k8sha.core.combined_fix import by_workload, combine
from pytest_k8sha.core.errors import LOG, K8shaError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.reports import findings, fix_text
from pytest_k8sha.reports.model import RehearsedPatch
from pytest_k8sha.reports.problems import Problem, problems
from pytest_k8sha.suites.availability.rehearsed_losses import LAST_SWEEP
from pytest_k8sha.suites.twin.allowed_checks import ALLOWED, REHEARSALS
from pytest_k8sha.whatif.change.patches import PatchRehearsal, Trial, places_pods

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.reports.model import ReportModel

ROUNDS = 4
"""The most copies for one cluster. Only a patch that fails leads to another one."""
_TIMEOUT = 1800.0

Candidate = list[tuple[Problem, "Fix"]]
"""Fixes that are applied as one patch, each with its problem."""


@dataclass
class Recheck:
    """The checks that ran again on the patched copy, and the ids of their findings that did not pass."""

    checks: set[str] = field(default_factory=set)
    failed: set[str] = field(default_factory=set)
    inconclusive: set[tuple[str, str]] = field(default_factory=set)
    """Each is a check and a subject."""


Runner = Callable[[Sequence[Trial], set[str]], Recheck]
"""Completes the trials on a new copy, and runs the checks there."""


def lines(session: Session, record: Path) -> Iterator[dict[str, Any]]:
    """Yields the line of the record for each cluster that has patches, and whose losses were rehearsed."""
    model = reports.load([record])
    every = problems(model)
    for name in dict.fromkeys(
        r.cluster for r in model.results if r.check.startswith("AVL-WIF-") and r.tables
    ):
        patched = [problem for problem in every if problem.fix and problem.cluster == name]
        if patched:
            try:
                session.progress.warn(f"{name}: rehearsing the patches on a copy")
                results = select(patched, _runner(session, model, name))
            except Exception as error:  # noqa: BLE001 - no error here may change a verdict
                reason = (
                    str(error).partition(LOG)[0] if isinstance(error, K8shaError) else repr(error)
                )
                session.progress.warn(
                    session.redact(f"{name}: the patches were not rehearsed: {reason}")
                )
                results = {
                    problem.id: RehearsedPatch(Verdict.NOT_EVALUATED, reason) for problem in patched
                }

            yield session.redact(
                {
                    "cluster": name,
                    "patches": {key: patch.as_dict() for key, patch in results.items()},
                }
            )


def _runner(session: Session, model: ReportModel, name: str) -> Runner:
    cluster = session.cluster(name)
    rehearsal = PatchRehearsal(cluster, session.folder.journal, LAST_SWEEP.get(cluster))
    return lambda trials, checks: rehearsal.run(
        trials, lambda twin: _recheck(session, model, name, twin, checks)
    )


def select(patched: Sequence[Problem], run: Runner) -> dict[str, RehearsedPatch]:
    """Returns the result of each problem by its id. The problems come most urgent first, and so get the room first."""
    pairs = [(problem, problem.fix) for problem in patched if problem.fix]
    queues = [
        _candidates([pairs[i] for i in group])
        for _, group in by_workload([fix for _, fix in pairs])
    ]
    results: dict[str, RehearsedPatch] = {}
    rejections: dict[str, str] = {}
    for remaining in reversed(range(ROUNDS)):
        trials = [_trial(queue[0]) for queue in queues]
        recheck = run(
            trials,
            {check for queue in queues for problem, _ in queue[0] for check in _checks(problem)},
        )
        suspects = [trial for trial in trials if trial.shared_effects]
        if not (remaining and any(trial.failure for trial in suspects)):
            # The next round shows if that is enough.
            for trial in suspects[len(suspects) // 2 if remaining else 0 :]:
                trial.effects += trial.shared_effects

        is_settled = not suspects
        for queue, trial in zip(queues, trials, strict=True):
            for problem, fix in queue[0]:
                if trial.failure:
                    rejections[problem.id] = _text(trial.failure, problem)
                    results[problem.id] = RehearsedPatch(Verdict.FAILED, rejections[problem.id])
                else:
                    results[problem.id] = _result(
                        problem, fix, trial, recheck, rejections.get(problem.id, "")
                    )

            if trial.failure:
                del queue[0]
                is_settled &= not queue

        if is_settled or not (queues := list(filter(None, queues))):
            break
    return results


def _checks(problem: Problem) -> set[str]:
    return {finding.check for finding in problem.findings if finding.fix}


def _trial(candidate: Candidate) -> Trial:
    fixes = [fix for _, fix in candidate]
    objects = frozenset(problem.object for problem, _ in candidate)
    return Trial(combine(fixes) or fixes[0], objects, sum(map(places_pods, fixes)))


def _candidates(fixes: Candidate) -> list[Candidate]:
    """All fixes of a workload; the most urgent one; its fallback; the others."""
    first = fixes[:1]
    less_urgent = fixes[1:]
    problem = first[0][0]
    fallback = next(finding.fix.fallback for finding in problem.findings if finding.fix)
    candidates = [
        fixes if less_urgent else [],
        first,
        [(problem, fallback)] if fallback else [],
        less_urgent,
    ]
    return list(filter(None, candidates))


def _result(
    problem: Problem, fix: Fix, trial: Trial, recheck: Recheck, rejection: str
) -> RehearsedPatch:
    """The first finding with a fix shows the cause, so it must go away."""
    fixed = [finding for finding in problem.findings if finding.fix]
    checked = [
        f
        for f in fixed
        if f.check in recheck.checks and (f.check, f.name) not in recheck.inconclusive
    ]
    remaining = [finding for finding in checked if finding.id in recheck.failed]
    if remaining and remaining[0] is checked[0]:
        return RehearsedPatch(Verdict.FAILED, f"{remaining[0].check} still fails after it")

    doubts = [_text(effect, problem) for effect in trial.effects]
    doubts += [] if checked else [f"a copy cannot show that {fixed[0].check} then passes"]
    if any(
        change.kind == "NetworkPolicy" or change.api_version.startswith("rbac.")
        for change in fix.changes
    ):
        doubts.append("a copy cannot show whether an application needs the access that it removes")

    drains = places_pods(fix) or any(change.kind == "PodDisruptionBudget" for change in fix.changes)
    gains = [trial.drain_gain * drains, trial.loss_gain * places_pods(fix)]
    resolution = (
        f"{'a part of ' * bool(remaining or fix_text.unresolved(problem))}the problem is gone"
    )
    needs_others = any(gains) and trial.placing_fixes > 1
    start = "with the other patches of its workload" if needs_others else "after this"
    parts = [f"{start}, {' and '.join(filter(None, gains)) or resolution}"] * bool(
        checked or any(gains)
    )
    parts += [f"{remaining[0].check} still fails"] if remaining else []
    parts += [f"it replaces a patch that failed ({rejection})"] if fix is not problem.fix else []
    verdict = Verdict.INCONCLUSIVE if doubts else Verdict.PASSED
    return RehearsedPatch(
        verdict, "; ".join([*parts, *doubts[:1]]), None if fix is problem.fix else fix
    )


def _text(effect: Finding, problem: Problem) -> str:
    """Names no object of another namespace, since a report for one team shows the text."""
    ref = effect.object
    fix = problem.fix
    namespaces = {
        "",
        problem.namespace,
        *(change.namespace for change in (fix.changes if fix else ())),
    }
    subject = (
        effect.subject if ref and ref.namespace in namespaces else "a workload of another namespace"
    )
    return f"{subject}: {effect.seen}"


def _recheck(
    session: Session, model: ReportModel, name: str, twin: Cluster, checks: set[str]
) -> Recheck:
    """Runs the checks on the copy, under the name of its source, so that their findings have the same ids."""
    options = session.options
    tenants = session.readiness(name).tenants
    checks = (checks & {*ALLOWED}) - {*REHEARSALS}
    if any(
        t["model"] != "existing" or any(p["kubeconfig"] for p in t["personas"].values())
        for t in tenants
    ):
        # They would not use the copy.
        checks = {check for check in checks if not check.startswith("TEN-")}
        tenants = []

    tests = {
        r.nodeid.partition("[")[0] for r in model.results if r.cluster == name and r.check in checks
    }
    if not tests:
        return Recheck()

    with temporary.folder(session.folder.path) as folder:
        order = {"provider": "context", "kubeconfig": twin.state.kubeconfig, "tenants": tenants}
        (folder / "fleet.json").write_text(json.dumps({"clusters": {name: order}}))
        (folder / "pytest.ini").write_text(
            "[pytest]\naddopts = --import-mode=importlib -p no:cacheprovider\n"
        )
        arguments = [
            *[
                "-c",
                str(folder / "pytest.ini"),
                f"--confcutdir={bundled('suites')}",
                "-p",
                "no:hypothesispytest",
            ],
            *(
                []
                if session.config.pluginmanager.hasplugin("k8sha")
                else ["-p", "pytest_k8sha.plugin"]
            ),
            *(str(session.config.rootpath / test) for test in sorted(tests)),
            *[
                f"--k8sha-fleet={folder / 'fleet.json'}",
                f"--k8sha-record={folder / 'record.jsonl'}",
            ],
            *["--k8sha-impact=observe", "-qq", "--no-summary", "--assert=plain"],
            *(
                f"-pno:{name}"
                for name in (
                    "k8sha-terminal",
                    "k8sha-report",
                    "xdist",
                    "xdist.looponfail",
                    "unittest",
                )
            ),
            *(f"--k8sha-namespace={namespace}" for namespace in options.namespaces),
            *(f"--k8sha-team-label={key}" for key in options.team_labels),
        ]
        environment = {
            key: value for key, value in os.environ.items() if not key.startswith("PYTEST_")
        }
        environment["K8SHA_STATE"] = str(folder)
        processes.run(
            [sys.executable, "-m", "pytest", *arguments],
            timeout=_TIMEOUT,
            env=environment,
            check=False,
        )
        after = reports.load([folder / "record.jsonl"])

    is_foreign = name in findings.foreign_clusters(model)
    return Recheck(
        {r.check for r in after.results if r.findings and not (r.unfinished or r.partly_kept)},
        {
            finding.id
            for result in after.results
            for finding in findings.of_result(result, foreign=is_foreign)
        },
        {(finding.check, finding.name) for finding in findings.all_inconclusive_subjects(after)},
    )

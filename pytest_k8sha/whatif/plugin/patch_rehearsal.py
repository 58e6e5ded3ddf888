"""After the checks, rehearses the patches of each cluster on a copy, and records which of them may be shown.

Each workload has a queue of candidates, which starts with all of its fixes as one patch. A round applies the first
candidate of every queue to the copy, which it resets first, and repeats the checks there. A candidate that does harm
leaves its queue, and the next round tries the one behind it.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any

from pytest_k8sha import results as reports
from pytest_k8sha.core import temporary
from pytest_k8sha.core.combined_fix import by_workload, combine
from pytest_k8sha.core.errors import LOG, K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.pytest_command import (
    HYPOTHESIS_PLUGIN,
    MEMORY_PLUGIN,
    PLUGIN,
    REPORT_PLUGIN,
    TERMINAL_PLUGIN,
    UNUSED_BY_CHECKS,
    disable_plugins,
    k8sha_options,
    pytest_command,
)
from pytest_k8sha.plugin.twins.allowed_checks import ALLOWED, REHEARSALS
from pytest_k8sha.results import findings
from pytest_k8sha.results.model import RehearsedPatch
from pytest_k8sha.results.problems import Problem, problems
from pytest_k8sha.whatif.change.patches import PatchRehearsal, Trial, places_pods
from pytest_k8sha.whatif.plugin.copy_lifecycle import copies_of
from pytest_k8sha.whatif.plugin.patch_verdict import Recheck, describe_effect, judge_patch

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.results.model import ReportModel

ROUNDS = 4
"""The most rounds for one cluster. Only a patch that fails leads to another one."""
_TIMEOUT = 1800.0

Candidate = list[tuple[Problem, "Fix"]]
"""Fixes that are applied as one patch, each with its problem."""

Runner = Callable[[Sequence[Trial], set[str]], Recheck]
"""Completes the trials on the copy, and runs the checks there."""


def rehearse(
    session: Session,
    record: Path,
    clusters: Sequence[str],
    write: Callable[[dict[str, Any]], None],
) -> None:
    """Rehearses the patches of the clusters, and passes the record's line for each cluster to ``write``.

    After Ctrl-C, the lines of the remaining clusters say that their patches were not rehearsed.
    """
    model = reports.load([record])
    pending = _problems_with_patch(session, model, clusters)

    def finish(name: str, results: dict[str, RehearsedPatch]) -> None:
        patches = {problem_id: patch.as_dict() for problem_id, patch in results.items()}
        write(session.redact({"cluster": name, "patches": patches}))
        del pending[name]

    try:
        for name, patched in list(pending.items()):
            finish(name, _rehearse(session, model, name, patched))
    except KeyboardInterrupt:
        for name, patched in list(pending.items()):
            finish(name, _not_rehearsed(patched, "the rehearsal was interrupted"))
        raise


def _problems_with_patch(
    session: Session, model: ReportModel, clusters: Sequence[str]
) -> dict[str, list[Problem]]:
    """Returns the problems whose patches are to be rehearsed, for each of the clusters that has some."""
    with_patch = [part for problem in problems(model) for part in problem.to_fix if part.fix]
    if not session.config.option.k8sha_rehearse_suggestions:
        with_patch = [problem for problem in with_patch if not problem.suggestion]

    by_cluster = grouped((problem.cluster, problem) for problem in with_patch)
    return {name: by_cluster[name] for name in clusters if name in by_cluster}


def _rehearse(
    session: Session, model: ReportModel, name: str, patched: list[Problem]
) -> dict[str, RehearsedPatch]:
    """Rehearses the patches of one cluster. After an error, none of them is evaluated."""
    try:
        session.progress.warn(f"{name}: rehearsing the patches on a copy")
        return select(patched, _runner(session, model, name))
    except K8shaError as error:
        reason = str(error).partition(LOG)[0]
    except Exception as error:  # noqa: BLE001 - no error here may change a verdict
        reason = repr(error)

    session.progress.warn(session.redact(f"{name}: the patches were not rehearsed: {reason}"))
    return _not_rehearsed(patched, reason)


def _not_rehearsed(patched: list[Problem], reason: str) -> dict[str, RehearsedPatch]:
    return {problem.id: RehearsedPatch(Verdict.NOT_EVALUATED, reason) for problem in patched}


def _runner(session: Session, model: ReportModel, name: str) -> Runner:
    """Returns the function that runs one round on the copy of a cluster."""
    cluster = session.cluster(name)
    rehearsal = PatchRehearsal(cluster, copies_of(session).rehearsals(cluster))

    def run(trials: Sequence[Trial], checks: set[str]) -> Recheck:
        return rehearsal.run(trials, lambda copy: _recheck(session, model, name, copy, checks))

    return run


def select(patched: Sequence[Problem], run: Runner) -> dict[str, RehearsedPatch]:
    """Rehearses the patches in rounds, and returns the result of each problem by its id.

    The problems come most urgent first, so those are the first to get the free room on the nodes.
    """
    queues = _candidate_queues(patched)
    results: dict[str, RehearsedPatch] = {}
    rejections: dict[str, str] = {}
    for number in range(1, ROUNDS + 1):
        candidates = [queue[0] for queue in queues]
        trials = [_trial(candidate) for candidate in candidates]
        recheck = run(trials, _checks_to_repeat(candidates))

        suspects = [trial for trial in trials if trial.shared_effects]
        _blame(suspects, is_last_round=number == ROUNDS)

        has_next_candidate = False
        for queue, trial in zip(queues, trials, strict=True):
            if trial.failure is None:
                for problem, fix in queue[0]:
                    rejection = rejections.get(problem.id, "")
                    results[problem.id] = judge_patch(problem, fix, trial, recheck, rejection)
                continue

            for problem, _ in queue.pop(0):
                rejections[problem.id] = describe_effect(trial.failure, problem)
                results[problem.id] = RehearsedPatch(Verdict.FAILED, rejections[problem.id])
            if queue:
                has_next_candidate = True

        queues = [queue for queue in queues if queue]
        if not queues or not (suspects or has_next_candidate):
            break
    return results


def _candidate_queues(patched: Sequence[Problem]) -> list[list[Candidate]]:
    """Returns the candidates of each workload, in the order in which they are tried."""
    pairs = [(problem, problem.fix) for problem in patched if problem.fix]
    fixes = [fix for _, fix in pairs]

    queues = []
    for _, indexes in by_workload(fixes):
        queues.append(_candidates([pairs[index] for index in indexes]))
    return queues


def _blame(suspects: list[Trial], *, is_last_round: bool) -> None:
    """Decides which of several patches count as the cause of an effect that they have together."""
    if is_last_round:
        blamed = suspects
    elif any(trial.failure is not None for trial in suspects):
        blamed = []  # that patch is withdrawn anyway, and the next round shows if that is enough
    else:
        blamed = suspects[len(suspects) // 2 :]  # the less urgent half

    for trial in blamed:
        trial.effects += trial.shared_effects


def _checks_to_repeat(candidates: list[Candidate]) -> set[str]:
    """Returns the checks whose findings the candidates should resolve."""
    checks: set[str] = set()
    for candidate in candidates:
        for problem, _ in candidate:
            checks.update(finding.check for finding in problem.findings if finding.fix)
    return checks


def _trial(candidate: Candidate) -> Trial:
    """Combines the fixes of a candidate into the one patch that a round applies."""
    fixes = [fix for _, fix in candidate]
    patch = combine(fixes) or fixes[0]
    objects = frozenset(problem.object for problem, _ in candidate)
    placing_fixes = sum(places_pods(fix) for fix in fixes)
    return Trial(patch, objects, placing_fixes)


def _candidates(fixes: Candidate) -> list[Candidate]:
    """Returns what to try for one workload: all its fixes, the most urgent one, its fallback, and the others."""
    most_urgent, *less_urgent = fixes
    problem, _ = most_urgent
    fallback = next(finding.fix.fallback for finding in problem.findings if finding.fix)

    candidates = [fixes] if less_urgent else []
    candidates.append([most_urgent])
    if fallback:
        candidates.append([(problem, fallback)])
    if less_urgent:
        candidates.append(less_urgent)
    return candidates


def _recheck(
    session: Session, model: ReportModel, name: str, copy: Cluster, checks: set[str]
) -> Recheck:
    """Runs the checks on the copy, under the name of its source, so that their findings have the same ids."""
    checks = checks.intersection(ALLOWED).difference(REHEARSALS)
    tenants = session.readiness(name).tenants
    if not all(_can_use_copy(tenant) for tenant in tenants):
        checks = {check for check in checks if not check.startswith("TEN-")}
        tenants = []

    tests = set()
    for result in model.results:
        if result.cluster == name and result.check in checks:
            tests.add(result.nodeid.partition("[")[0])
    if not tests:
        return Recheck()

    order = {"provider": "context", "kubeconfig": copy.state.kubeconfig, "tenants": tenants}
    after = _run_tests(session, sorted(tests), {"clusters": {name: order}})
    return _read_recheck(after, is_foreign=name in findings.foreign_clusters(model))


def _can_use_copy(tenant: dict[str, Any]) -> bool:
    """Returns whether a tenant's checks would send their requests to the copy, and not to its source."""
    if tenant["model"] != "existing":
        return False
    return not any(persona["kubeconfig"] for persona in tenant["personas"].values())


def _run_tests(session: Session, tests: list[str], fleet: dict[str, Any]) -> ReportModel:
    """Runs bundled checks read-only in a new pytest process, and returns their record."""
    with temporary.folder(session.folder.path) as folder:
        fleet_file = folder / "fleet.json"
        fleet_file.write_text(json.dumps(fleet))
        ini = folder / "pytest.ini"
        ini.write_text("[pytest]\naddopts = --import-mode=importlib -p no:cacheprovider\n")
        record = folder / "record.jsonl"

        arguments = [str(session.config.rootpath / test) for test in tests]
        arguments += ["-qq", "--no-summary", "-p", MEMORY_PLUGIN]
        arguments += disable_plugins(
            HYPOTHESIS_PLUGIN, TERMINAL_PLUGIN, REPORT_PLUGIN, *UNUSED_BY_CHECKS
        )
        arguments += k8sha_options(
            fleet=fleet_file,
            record=record,
            impact="observe",
            namespace=session.options.namespaces,
            team_label=session.options.team_labels,
        )
        # "k8sha" is the name of the entry point, through which the child loads the plugin too.
        plugins = [] if session.config.pluginmanager.hasplugin("k8sha") else [PLUGIN]
        argv = pytest_command(arguments, plugins=plugins, suites_ini=ini, rewrite_assertions=False)

        env = {key: value for key, value in os.environ.items() if not key.startswith("PYTEST_")}
        env["K8SHA_STATE"] = str(folder)
        processes.run(argv, timeout=_TIMEOUT, env=env, check=False)
        return reports.load([record])


def _read_recheck(model: ReportModel, *, is_foreign: bool) -> Recheck:
    """Extracts from the record of the repeated checks which of them completed, and what they still found."""
    recheck = Recheck()
    for result in model.results:
        # Only a complete result shows that a finding is gone.
        if result.findings and not (result.unfinished or result.partly_kept):
            recheck.checks.add(result.check)
        for finding in findings.of_result(result, foreign=is_foreign):
            recheck.failed.add(finding.id)

    for finding in findings.all_inconclusive_subjects(model):
        recheck.inconclusive.add((finding.check, finding.name))
    return recheck

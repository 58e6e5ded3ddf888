"""What the proofs of all suites share: run the printed commands of fixes, and compare the findings before and after."""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Any

from pytest_k8sha import results as reports
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.providers.local.programs import Finder
from pytest_k8sha.core.fix import Change
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.fixes.fix_text import command
from pytest_k8sha.results.problems import Problem, object_problems

Json = dict[str, Any]


def failed(results: Iterable[Json], checks: Collection[str] = ()) -> list[Json]:
    """The failed findings of recorded results, each with its ``check``; only those of ``checks``, if given."""
    return [
        {**finding, "check": result["check"]}
        for result in results
        if not checks or result["check"] in checks
        for finding in result["findings"]
        if finding["verdict"] == "failed"
    ]


def identity(finding: Json) -> tuple[str, str, str]:
    """What makes a failed finding the same one in two runs."""
    return finding["check"], finding.get("name") or finding["subject"], finding.get("code", "")


def changes(findings: Iterable[Json]) -> list[Change]:
    """The changes of the findings' fixes, in order. Findings with one cause share a fix, which counts once."""
    fixes: list[Json] = []
    for finding in findings:
        if finding.get("fix") and finding["fix"] not in fixes:
            fixes.append(finding["fix"])
    return [Change(**change) for fix in fixes for change in fix["changes"]]


def apply(fixes: Iterable[Change], kubeconfig: str | Path) -> None:
    """Runs the printed line of each change through ``sh`` with the real kubectl. Each must succeed."""
    program = Finder(Settings.from_environment(), DEFAULT_KUBERNETES).look("kubectl")
    kubectl = program.path if program else shutil.which("kubectl")
    assert kubectl, "there is no kubectl: run `k8sha doctor --prepare`"
    env = {
        **os.environ,
        "KUBECONFIG": str(kubeconfig),
        "KUBECACHEDIR": str(Path(kubeconfig).parent / "kubectl-cache"),
    }
    env["PATH"] = f"{Path(kubectl).parent}{os.pathsep}{env['PATH']}"
    for line in map(command, fixes):
        done = processes.run(["sh", "-c", line], env=env, timeout=120, check=False)
        assert done.code == 0, f"{line}\n{done.stderr}"


def assert_resolved(before: Iterable[Json], after: Iterable[Json]) -> None:
    """Each finding that had a fix is gone, and no finding is new. Both arguments are results of `failed`."""
    earlier = {identity(finding): finding for finding in before}
    wrong = [
        f"{'remains' if identity(finding) in earlier else 'new'}: {identity(finding)}: {finding['seen']}"
        for finding in after
        if identity(finding) not in earlier or earlier[identity(finding)].get("fix")
    ]
    assert not wrong, "\n".join(wrong)


def await_rollouts(client: Client) -> None:
    """Waits until every workload of the cluster has all its pods updated and ready."""

    def unfinished() -> list[str]:
        kinds = ("Deployment", "StatefulSet", "DaemonSet")
        workloads = [obj for kind in kinds for obj in client.resource("apps/v1", kind).list()]
        return [obj["metadata"]["name"] for obj in workloads if not _is_rolled_out(obj)]

    eventually(
        unfinished, what="all rollouts end", timeout=300, interval=2, accept=lambda names: not names
    )


def _is_rolled_out(workload: Json) -> bool:
    status = workload["status"]
    if status.get("observedGeneration") != workload["metadata"]["generation"]:
        return False

    if workload["kind"] == "DaemonSet":
        wanted = status["desiredNumberScheduled"]
        counts = ("updatedNumberScheduled", "numberReady")
    else:
        wanted = workload["spec"]["replicas"]
        counts = ("replicas", "updatedReplicas", "readyReplicas")
    return all(status.get(count, 0) == wanted for count in counts)


def problems_in(out: Path) -> list[Problem]:
    """The problems and suggestions of the run that wrote the folder ``out``."""
    return list(object_problems(reports.load([out / "record.jsonl"])))


def assert_no_new_problem(before: Iterable[Problem], after: Iterable[Problem]) -> None:
    """Each problem was one before: none is new, and no suggestion has become one."""
    known = {problem.id for problem in before if not problem.suggestion}
    new = [
        f"{problem.cause}: {problem.title}: {problem.findings[0].seen}"
        for problem in after
        if not problem.suggestion and problem.id not in known
    ]
    assert not new, "\n".join(new)


def assert_declared(mutant: Mutant, before: Iterable[Json], after: Iterable[Json]) -> None:
    """The mutant says ``fix: true`` if, and only if, fixes were offered and left no failed finding of its checks."""
    own, left = (
        [f for f in findings if f["check"] in mutant.checks] for findings in (before, after)
    )
    assert own, f"{mutant.name}: none of {mutant.checks} failed"
    assert mutant.fix != bool(mutant.no_fix), (
        f"{mutant.name}: declare either `fix: true` or `no_fix: REASON`"
    )
    if mutant.fix:
        assert any(finding.get("fix") for finding in own), (
            f"{mutant.name} declares a fix, but no finding has one"
        )
        assert not left, (
            f"{mutant.name} declares a fix, but these findings remain: {[*map(identity, left)]}"
        )
    else:
        assert left, f"{mutant.name} declares no_fix, but the fixes resolve all of its findings"

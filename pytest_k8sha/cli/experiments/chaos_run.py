"""``k8sha chaos run``: runs experiments on one cluster, with a live view, a probe and an abort key."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import EnvironmentFailure, K8shaError, UsageError
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.runtime.signals import Interruption
    from pytest_k8sha.core.safety.journal import Journal


@click.command("run", cls=options.Command)
@click.argument("paths", nargs=-1, required=True, metavar="FILE…", type=options.PATH)
@options.clusters
@click.option(
    "--probe",
    "url",
    metavar="URL",
    help="The service to probe during the experiments: http(s)://…, grpc(s)://…, tcp://… or dns://….",
)
@click.option(
    "--rate", type=float, default=20.0, show_default=True, help="Probe requests per second."
)
@click.option(
    "--timeout",
    type=options.Duration(),
    default=1.0,
    show_default=True,
    help="The timeout of a probe request, in seconds.",
)
@click.option(
    "--objective", help="The service level objective, such as 'downtime <= 5s, error_rate < 1%'."
)
@click.option(
    "--abort-if",
    metavar="CONDITION",
    help="Abort the experiment on this condition, such as 'error_rate > 20% over 10s'.",
)
@click.option(
    "--control", is_flag=True, help="First probe the service without a fault, and compare."
)
@options.as_json
def run(
    paths: tuple[Path, ...],
    cluster: tuple[str, ...],
    fleet: Path | None,
    url: str | None,
    rate: float,
    timeout: float,
    objective: str | None,
    abort_if: str | None,
    *,
    control: bool,
    as_json: bool,
) -> None:
    """Run the experiments in FILEs (K8shaExperiments or Chaos Mesh objects) one after the other on one cluster.

    A terminal shows phases, targets, the probe and the remaining error budget. Press a to abort the experiment and
    remove the fault. Exit code 0 when every fault took effect and was removed, and the service met its objective; 1
    otherwise, or when that is unknown; 2 when an experiment was refused.
    """
    from pytest_k8sha.cli.experiments import chaos_view
    from pytest_k8sha.core.model import Verdict
    from pytest_k8sha.core.runtime.signals import Interruption
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.faults import files
    from pytest_k8sha.experiments.faults.abort import Abort, ManualAbort
    from pytest_k8sha.experiments.faults.experiment import NotRecovered
    from pytest_k8sha.experiments.faults.runner import ExperimentRunner
    from pytest_k8sha.experiments.probes.availability import availability

    experiments = files.load(paths)
    abort = Abort.parse(abort_if) if abort_if else None
    if not url and (abort or objective or control):
        problem = "--objective, --abort-if and --control need a probe"
        raise UsageError(problem, remedy="give --probe URL")

    probe_of = partial(availability, rate=rate, timeout=timeout, objective=objective)
    if url:
        probe_of(url)  # validate before a cluster is created
    if abort:
        abort.fit(rate)
    if not cluster and fleet is None:
        problem = "faults need a cluster that is named explicitly"
        raise UsageError(problem, remedy="--cluster NAME=context:…,ceiling=disrupt")

    judge = Judge()
    manual_abort = ManualAbort()
    measurements = dict[str, Any]()
    error: K8shaError | None = None
    with (
        Interruption() as interruption,
        _cluster(cluster, fleet, interruption) as (target, journal),
    ):
        with ExitStack() as stack:
            probe = stack.enter_context(probe_of(url, journal=journal)) if url else None
            try:
                with chaos_view.View(target.name, experiments, probe, manual_abort) as view:
                    runner = ExperimentRunner(
                        target,
                        experiments,
                        abort,
                        manual_abort=manual_abort.look,
                        on_phase=view.tell,
                    )
                    comparison = runner.judged(probe, judge, compare=control, say=view.say)
                if comparison:
                    measurements["comparison"] = comparison
            except NotRecovered as stopped:
                error = stopped
            except UsageError, EnvironmentFailure:
                raise
            except K8shaError as stopped:
                error = stopped

            if probe is not None:
                measurements["probe"] = f"{probe.target.name}: {chaos_view.figures(probe)}"

        # Print before the teardown, which may fail if a fault could not be undone.
        verdict, reason = judge.conclude(error)
        findings = [finding.as_dict() for finding in judge.findings]
        summary = {"verdict": str(verdict), "reason": reason, "findings": findings, **measurements}
        if as_json:
            console.dump(summary | {"timelines": judge.timelines, "tables": judge.tables})
        else:
            _show(summary)

    sys.exit(0 if verdict is Verdict.PASSED else 1)


def _note(text: str) -> None:
    """Prints a note. A closed terminal is ignored, so that the teardown continues."""
    with suppress(OSError):
        console.note(text)


@contextmanager
def _cluster(
    cluster: tuple[str, ...], fleet: Path | None, interruption: Interruption
) -> Iterator[tuple[Cluster, Journal]]:
    """Opens the single given cluster in a run of its own, and deletes the run's objects afterwards."""
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.cleanup.recover import sweep
    from pytest_k8sha.clusters.run import RunFolder
    from pytest_k8sha.experiments.undo_handlers import WAYS

    provisioner = existing_clusters.provisioner(_note)
    settings = provisioner.settings
    registry = provisioner.registry
    spec = inputs.read_fleet(cluster, fleet, registry)
    if len(spec.clusters) != 1:
        raise UsageError(
            "an experiment runs on exactly one cluster", value=", ".join(spec.clusters)
        )

    folder = RunFolder.create(settings)
    remains: list[str] = []
    try:
        provisioner.provide(folder, spec)
        yield Fleet.open(folder, registry)[next(iter(spec.clusters))], folder.journal
    finally:
        # A first Ctrl-C must not interrupt the removal of the faults.
        interruption.hold()
        remains += sweep(folder.path, settings, registry, lambda _: None, ways=WAYS).remains
        for item in provisioner.dismiss(folder):
            remains.append(f"{item.what} on {item.cluster}: {item.problem}")
        folder.close(clean=not remains)
        for text in remains:
            _note(f"remains: {text}")

    if remains:
        raise EnvironmentFailure(
            "not everything could be undone", value="; ".join(remains), remedy="k8sha recover"
        )


def _show(summary: dict[str, Any]) -> None:
    """Prints the findings, the measurements and the verdict."""
    for finding in summary["findings"]:
        console.say(f"{finding['verdict']}: {finding['subject']}: {finding['seen']}")

    if summary.get("probe"):
        console.say(summary["probe"])
    if summary.get("comparison"):
        metrics = summary["comparison"].items()
        rows = [[name, values["control"], values["fault"]] for name, values in metrics]
        console.table(["metric", "without a fault", "with the fault"], rows)

    console.say(f"{summary['verdict']}: {summary['reason']}")

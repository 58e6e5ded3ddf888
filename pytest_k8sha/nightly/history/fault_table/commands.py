"""The command that tests one fault for one workload."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pytest_k8sha.core import commands
from pytest_k8sha.core.catalogue.check_index import bundled_checks, declared_trials
from pytest_k8sha.core.kubernetes.flags import flag_values
from pytest_k8sha.nightly.history.fault_table.evidence import Ref, capabilities

_LACKS = {
    "nodes:real": "its nodes are simulated",
    "nodes>=2": "it has only one node",
    "zones>=2": "it has fewer than two zones",
    "faults:heartbeat": "k8sha cannot stop its nodes",
    "kind:volumesnapshots.snapshot.storage.k8s.io": "it has no VolumeSnapshot API",
}
_OUT = "k8sha-trials"


@dataclass(frozen=True)
class Command:
    """A command that fills a cell. ``note`` says what to prepare, or why the cluster cannot run it."""

    text: str
    note: str = ""


def cluster_option(facts: Mapping[str, Any], argv: Sequence[str]) -> tuple[str, ...]:
    """Returns the options of `k8sha run` that select a recorded cluster, and allow faults on it."""
    name = str(facts.get("name"))
    specified = next(
        (text for text in flag_values(argv, "--k8sha-cluster") if text.startswith(f"{name}=")), ""
    )
    if facts.get("made"):
        # A fleet.json is the temporary file that k8sha wrote for one process.
        fleets = flag_values(argv, "--k8sha-fleet")
        fleet = next((path for path in fleets if not path.endswith("/fleet.json")), "")
        if fleet and not specified:
            return (f"--fleet={fleet}",)
        return "--cluster", specified or f"{name}={facts.get('provider')}"

    # Without a recorded context, the current one is used. The uid refuses any other cluster.
    specified = re.sub(r",(?:ceiling|uid)=[^,]*", "", specified or f"{name}=context")
    return "--cluster", f"{specified},ceiling=disrupt,uid={facts.get('uid')}"


def command(
    fault: str,
    workload: Ref,
    facts: Mapping[str, Any],
    option: Sequence[str],
    failed: Sequence[str] = (),
) -> Command:
    """Returns the command for an empty cell, or the one that repeats the ``failed`` checks."""
    if fault == "dependency":
        file = f"drills/{workload.namespace}-{workload.name}-dependency.drill.yaml"
        service = f"{workload.namespace}/{workload.name}"
        return Command(
            commands.command("k8sha drill new {} --scenario lost-pod --service {}", file, service),
            "No check knows the dependencies of a service. In the new file, set `clusters`, point `probe` at the "
            "service and `pods` at the dependency, and remove `setup` and `steady_state`. Then run "
            f"`k8sha drill run FILE --out {_OUT}/NAME`.",
        )

    has_claims = fault == "restore" and workload.kind == "StatefulSet"
    checks = failed or _suggested(fault, "claims" if has_claims else "workloads")

    argv = commands.argv("k8sha run {} {}", list(checks), commands.Options(option))
    if fault != "restore":
        argv += commands.argv("--namespace {}", workload.namespace)
    argv += ["--out", _OUT]

    notes = []
    needs = bundled_checks()[checks[0]].requires
    lacks = [_LACKS[need] for need in needs if need in _LACKS and _lacks(facts, need)]
    if lacks:
        notes.append(f"The check is not evaluated on this cluster: {' and '.join(lacks)}.")
    if fault == "restore" and not all(declared_trials()[check].objects_only for check in checks):
        argv += ["--", "--k8sha-restore", "restore.yaml"]
        notes.append(
            "The restore plan restore.yaml must name the claims or the backup: see `k8sha schema restore`."
        )
    if "=context," in option[-1]:
        notes.append("The record does not name the context: switch to it first.")

    return Command(commands.join(argv), " ".join(notes))


def _suggested(fault: str, subjects: str) -> list[str]:
    """Returns the checks that test a fault. Those whose pass is a proof come first."""
    trials = declared_trials()
    checks = [
        check
        for check, trial in trials.items()
        if trial.suggested and (trial.fault, trial.subjects) == (fault, subjects)
    ]
    return sorted(checks, key=lambda check: not trials[check].sufficient)


def _lacks(facts: Mapping[str, Any], need: str) -> bool:
    """Whether the recorded capabilities show that a cluster lacks one, such as ``nodes>=2``. False without any."""
    recorded = capabilities(facts)
    name, _, least = need.partition(">=")
    count = str(recorded.get(name, ""))
    return bool(recorded) and (
        name not in recorded or bool(least and count.isdigit() and int(count) < int(least))
    )

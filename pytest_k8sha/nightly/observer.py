"""Checks each cluster of a night in a pytest process of its own."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import temporary
from pytest_k8sha.core.errors import ProgramFailed, UsageError
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.runtime.pytest_command import k8sha_options
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.runs import inputs
from pytest_k8sha.runs.pytest_process import quiet_pytest

if TYPE_CHECKING:
    from pytest_k8sha.nightly.night import Observer
    from pytest_k8sha.runs.request import RunRequest
    from pytest_k8sha.runs.selection import Selection

_PLUGIN = ("-p", "pytest_k8sha.nightly.nightly_run", "--k8sha-nightly")


def observer_of(
    request: RunRequest, chosen: Selection, timeout: float
) -> tuple[list[str], Observer]:
    """Returns the cluster names, and the function that runs pytest on one cluster."""
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.experiments.failover import declared_standbys
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    if not request.cluster and request.fleet is None:
        raise UsageError(
            "no cluster is specified", remedy="--cluster prod=context:NAME, or --fleet FILE"
        )

    spec = inputs.read_fleet(
        request.cluster, request.fleet and request.fleet.absolute(), Registry()
    )
    for order in spec.clusters.values():
        # So that an invalid mapping file is not reported as a lost cluster.
        Models().prepare(order.tenants)

    # Only the rehearsal of a standby needs the failover plan.
    if not request.whatif:
        spec.failover = None
    declared_standbys.read(spec, (), spec.failover)
    whole_fleet = spec.model_dump_json(by_alias=True, exclude_unset=True)

    def observe(name: str, record: Path, earlier: Path | None) -> None:
        # Each process gets a fleet of one cluster.
        if request.fleet:
            order = spec.clusters[name].model_dump(mode="json", by_alias=True, exclude_unset=True)
            fleet_file = record.with_name("fleet.json")
            fleet_file.write_text(json.dumps({"clusters": {name: order}}))
            own_request = replace(request, fleet=fleet_file)
        else:
            own = tuple(text for text in request.cluster if text.startswith(f"{name}="))
            own_request = replace(request, cluster=own)

        arguments = [*own_request.pytest_arguments(), *_PLUGIN]
        if len(spec.clusters) > 1:
            whole_fleet_file = record.with_name("whole-fleet.json")
            whole_fleet_file.write_text(whole_fleet)
            arguments += k8sha_options(nightly_fleet=whole_fleet_file)

        # These come last, so that the user's arguments cannot raise the impact.
        arguments += k8sha_options(impact="observe", record=record, compare=earlier)
        _run_pytest(chosen, arguments, record, timeout)

    return list(spec.clusters), observe


def _run_pytest(chosen: Selection, arguments: list[str], record: Path, timeout: float) -> None:
    """Runs the checks of one cluster. Raises `ProgramFailed` unless they leave a complete record."""
    argv, environment = quiet_pytest(record.parent, chosen, arguments)
    try:
        process = processes.run(
            argv, env=environment, timeout=timeout, check=False, die_with_parent=True
        )
    except ProgramFailed as error:
        raise ProgramFailed(
            f"its checks did not end within {timeout:g} s", remedy="raise --timeout"
        ) from error

    if process.code < 0:
        raise ProgramFailed(f"pytest was killed by signal {-process.code}")
    if _is_complete(record):
        return

    _check_space(record.parent, "TMPDIR")
    _check_space(Settings.from_environment().state, "K8SHA_STATE")
    output = (process.stderr or process.stdout).strip()
    raise ProgramFailed(f"pytest exited with code {process.code}: {output[-300:]}")


def _check_space(folder: Path, variable: str) -> None:
    """Raises `ProgramFailed` if the disk of a folder is full. ``variable`` chooses that folder."""
    if temporary.is_full(folder):
        remedy = f"free space there, or set {variable} to another folder"
        raise ProgramFailed(f"{folder} cannot be written (No space left on device)", remedy=remedy)


def _is_complete(record: Path) -> bool:
    """Whether a record exists, and its run ended without an interruption."""
    from pytest_k8sha.core.safety.hash_chain import Reader

    return record.exists() and any(
        line["kind"] == "run.end" and not line["data"].get("interrupted")
        for line in Reader(record).lines
    )

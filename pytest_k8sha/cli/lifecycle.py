"""``k8sha up``, ``status`` and ``down``: clusters that are kept until they are deleted."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands, durations
from pytest_k8sha.core.errors import K8shaError, UsageError
from pytest_k8sha.runs import inputs

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState, Progress
    from pytest_k8sha.clusters.provisioner import ClusterProvisioner
    from pytest_k8sha.clusters.spec import FleetSpec


@click.command("up", cls=options.Command)
@options.clusters
@options.as_json
def up(cluster: tuple[str, ...], fleet: Path | None, *, as_json: bool) -> None:
    """Create clusters that are kept until `k8sha down NAME` or `k8sha down --all` deletes them.

    Without options: east and west, as `k8sha run` needs them. A later `k8sha run` or `pytest` reuses a cluster with the
    same name and options. The run, not this command, acts on the keys apply, images, build, tenants and
    chaos_mesh.
    """
    from pytest_k8sha.cli import existing_clusters

    with console.working("creating clusters") as progress:
        provisioner = existing_clusters.provisioner(progress)
        spec = inputs.read_fleet(cluster, fleet, provisioner.registry)
        states = _create_kept(provisioner, spec, progress)

    if cluster or fleet:
        for warning in _ignored_keys(spec, states):
            console.note(warning)

    files = [state.kubeconfig for state in states.values() if state.kubeconfig]
    line = commands.command("export KUBECONFIG={}", os.pathsep.join(files))
    if as_json:
        console.dump({"clusters": [_plain(state) for state in states.values()], "export": line})
        return

    for name, state in states.items():
        console.say(f"{name}: {state.kubeconfig or 'your kubeconfig'} (context {state.context})")

    console.say(line)


def _ignored_keys(spec: FleetSpec, states: Mapping[str, ClusterState]) -> Iterator[str]:
    """Yields a warning for each cluster with keys that only a run acts on."""
    for name, order in spec.clusters.items():
        run_keys = ("apply", "images", "build", "tenants", "chaos_mesh")
        keys = [key for key in run_keys if getattr(order, key)]
        if keys:
            yield f"warning: {name}: `k8sha up` ignores {', '.join(keys)}: pass the same options to `k8sha run`"
        if order.apply:
            state = states[name]
            target = commands.options(kubeconfig=state.kubeconfig, context=state.context)
            command = commands.command(
                "kubectl {} apply {}", target, commands.options(filename=order.apply)
            )
            yield f"to apply the manifests now, and keep them: {command}"


def _create_kept(
    keeper: ClusterProvisioner, spec: FleetSpec, progress: Progress
) -> dict[str, ClusterState]:
    """Creates the clusters. An interruption is reported at once, and deletes the clusters that were being created.
    Startup cannot be cancelled, so the deletion waits for it to finish."""
    from pytest_k8sha.core.runtime import signals

    before = set(keeper.places())
    with signals.Interruption() as interruption, ThreadPoolExecutor(max_workers=1) as pool:
        creation = pool.submit(keeper.keep, spec)
        try:
            return creation.result()
        except KeyboardInterrupt:
            interruption.hold()
            progress("interrupted: deleting the partly created clusters")
            creation.exception()  # waits until the creation has ended
            for name in sorted(set(spec.clusters) & (set(keeper.places()) - before)):
                keeper.drop(name)
                progress(f"{name}: deleted")
            raise


@click.command("status", cls=options.Command)
@options.as_json
def status(*, as_json: bool) -> None:
    """Show the kept clusters: state, version, processes, memory and age."""
    from pytest_k8sha.cli import existing_clusters

    provisioner = existing_clusters.provisioner()
    rows = [described(provisioner, state) for state in provisioner.kept().values()]
    if as_json:
        console.dump({"clusters": rows})
        return

    if not rows:
        console.say("no cluster is kept; `k8sha up` creates some")
        return

    console.table(
        ["cluster", "provider", "state", "version", "processes", "memory", "age", "kubeconfig"],
        [
            [
                row["name"],
                row["provider"],
                {True: "alive", False: "dead"}.get(row["alive"], "unknown"),
                row["version"] or "?",
                row["processes"],
                f"{row['memory_mib']} MiB",
                durations.format_whole_units(row["age_s"]),
                row["kubeconfig"],
            ]
            for row in rows
        ],
    )
    for row in rows:
        if row["alive"] is False:
            console.say(f"{row['name']} is dead: {commands.command('k8sha down {}', row['name'])}")


@click.command("down", cls=options.Command)
@click.argument("names", nargs=-1)
@click.option("--all", "everything", is_flag=True, help="Delete every kept cluster.")
@click.option("--force", is_flag=True, help="Also delete clusters that a run is using.")
@options.as_json
def down(names: tuple[str, ...], *, everything: bool, force: bool, as_json: bool) -> None:
    """Delete the kept clusters NAMES, or all of them, with their folders."""
    from pytest_k8sha.cli import existing_clusters
    from pytest_k8sha.clusters.runs import users

    if bool(names) == everything:
        raise UsageError("give the names of clusters, or --all", remedy="`k8sha status` lists them")

    provisioner = existing_clusters.provisioner()
    kept = provisioner.places()
    for name in names:
        if name not in kept:
            raise UsageError("no kept cluster has this name", value=name, allowed=kept)

    to_delete = list(kept) if everything else list(dict.fromkeys(names))
    uses = []
    for name in to_delete:
        runs = users(provisioner.settings, name)
        if runs:
            uses.append(f"{name} is used by {', '.join(runs)}")

    if uses and not force:
        message = "; ".join(uses)
        if as_json or not sys.stdin.isatty():
            raise UsageError(message, remedy="wait until the run ends, or give --force")
        click.confirm(f"{message}. Delete it anyway?", abort=True, err=True)

    with console.working("deleting clusters") as progress:
        provisioner = existing_clusters.provisioner(progress)
        for name in to_delete:
            progress(f"{name}: deleting")
            provisioner.drop(name)

    if as_json:
        console.dump({"ended": to_delete})
    else:
        console.say(f"deleted: {', '.join(to_delete)}" if to_delete else "no cluster is kept")


def described(keeper: ClusterProvisioner, state: ClusterState) -> dict[str, Any]:
    """Describes one kept cluster. Memory is resident, in MiB; ``age_s`` is in seconds. A dead cluster has no version.
    ``alive`` is None if unknown."""
    from pytest_k8sha.clusters.providers.base import STATE_FILE
    from pytest_k8sha.core import clock

    alive: bool | None = None
    with suppress(K8shaError):
        alive = keeper.alive(state)

    count, memory = _processes(state.place)
    created = (Path(state.place) / STATE_FILE).stat().st_mtime
    return {
        **_plain(state),
        "alive": alive,
        "version": _version(state) if alive else "",
        "processes": count,
        "memory_mib": memory // 2**20,
        "age_s": round(clock.epoch() - created),
    }


def _plain(state: ClusterState) -> dict[str, Any]:
    """Returns what identifies a kept cluster, as JSON data."""
    return {
        key: getattr(state, key) for key in ("name", "provider", "kubeconfig", "context", "options")
    }


def _processes(folder: str) -> tuple[int, int]:
    """Returns the number of processes that run in a cluster's folder, and their resident memory in bytes."""
    import psutil

    count = memory = 0
    for process in psutil.process_iter(["cmdline", "memory_info"]):
        arguments = process.info["cmdline"] or []
        if any(argument == folder or f"{folder}/" in argument for argument in arguments):
            count += 1
            memory += process.info["memory_info"].rss if process.info["memory_info"] else 0
    return count, memory


def _version(state: ClusterState) -> str:
    """Returns the Kubernetes version of a cluster. Empty if its API server does not respond."""
    from pytest_k8sha.cli import existing_clusters

    with existing_clusters.opened({state.name: state}) as clusters, suppress(K8shaError):
        version = clusters[state.name].client.request("GET", "/version", timeout=3.0)
        return str(version.get("gitVersion", ""))
    return ""

"""``k8sha doctor``: reports what can run on this machine, with a remedy for what cannot."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.runtime.processes import usable_cores
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES, Settings

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import Progress
    from pytest_k8sha.clusters.providers.local.programs import Finder
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.spec import ClusterSpec

GOOD = "good"
WARNING = "warning"
BAD = "bad"

DISK_MIB = 300
"""The disk space that a cluster with one member needs."""
BUILD_MIB = 6000
"""The disk space needed to build the binaries from source."""
MEMORY_MIB = 2200
"""The memory that the two demo clusters need, with four control-plane members in total."""


@dataclass(frozen=True)
class Item:
    """The result of one inspection. Only a *bad* one prevents the default local clusters from running."""

    name: str
    """What was inspected."""
    state: str
    """`GOOD`, `WARNING` or `BAD`."""
    seen: str
    """What the inspection found, for display."""
    remedy: str = ""

    def __str__(self) -> str:
        mark = {GOOD: "ok  ", WARNING: "warn", BAD: "BAD "}[self.state]
        remedy = f"\n        remedy: {self.remedy}" if self.remedy else ""
        return f"  {mark}  {self.name}: {self.seen}{remedy}"


_EPILOG = """
For kind, the engine's disk needs 3 GiB. fs.inotify.max_user_watches should be at least 524288, and
max_user_instances 512. Kubelets since 1.35, and rootless engines, need cgroup v2.

On a busy machine, kubeadm may wait four minutes for the API server instead of one. Before Kubernetes 1.36,
that needs `kubernetes=` or the tag of kindest/node to name 1.31 or later.
"""


@click.command("doctor", cls=options.Command, epilog=_EPILOG)
@options.repeatable(
    "--cluster",
    metavar="NAME=PROVIDER[:ARGUMENT][,key=value…]",
    help="Probe the capabilities of this cluster, read-only.",
)
@click.option("--prepare", is_flag=True, help="First download or build the missing programs.")
@options.as_json
def doctor(cluster: tuple[str, ...], *, prepare: bool, as_json: bool) -> None:
    """Check what can run on this machine, and give a remedy for what cannot.

    Requests are sent only to clusters given by --cluster. The exit code is 0 when the local provider can run here and
    each given cluster responds, else 3.
    """
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.clusters.spec import from_options
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    settings = Settings.from_environment()
    registry = Registry()
    orders = from_options(cluster, registry, Models()).clusters if cluster else {}
    with console.working("checking this machine") as progress:
        if prepare:
            _finder(settings, progress).prepare()

        topics = look(settings, registry)
        probed = {}
        for name, order in orders.items():
            progress(f"probing the capabilities of cluster {name}")
            probed[name] = _probe(name, order)

    topics["cluster"] = [
        Item(name, BAD, facts["problem"]) for name, facts in probed.items() if "problem" in facts
    ]
    items = [{"topic": topic, **asdict(item)} for topic in topics for item in topics[topic]]
    healthy = all(item["state"] != BAD for item in items)
    if as_json:
        console.dump({"good": healthy, "items": items, "clusters": probed})
    else:
        _show(topics, probed, good=healthy)

    if not healthy:
        sys.exit(3)


def look(settings: Settings, registry: Registry) -> dict[str, list[Item]]:
    """Inspects everything that needs no request to a cluster. Returns the items by topic."""
    topics = {
        "python": _python(),
        "programs": _programs(settings),
        "machine": _machine(settings),
        "runs": _leftovers(settings),
        "kept clusters": _kept(),
        "kubeconfig": _contexts(),
        **{name: _prerequisites(registry.get(name)) for name in registry.names},
        "extras": _extras(),
    }
    return {topic: list(items) for topic, items in topics.items()}


def _python() -> Iterator[Item]:
    version = ".".join(map(str, sys.version_info[:3]))
    system = sys.platform
    yield Item("Python", GOOD, f"{version} ({sys.executable})")
    if system.startswith("linux"):
        yield Item("system", GOOD, system)
    elif system == "darwin":
        description = "macOS: the processes of a killed run keep running until `k8sha recover`"
        yield Item("system", WARNING, description)
    else:
        yield Item(
            "system", BAD, f"{system}: the local provider needs Linux or macOS", "use Linux or WSL"
        )


def _programs(settings: Settings) -> Iterator[Item]:
    """Inspects the programs of a local cluster. A missing one is only a warning if it can be downloaded or built."""
    go = _go_version()
    finder = _finder(settings, lambda _: None)
    missing = False
    for family in finder.families:
        try:
            installed = finder.here(family)
        except K8shaError as error:
            yield from (
                Item(name, BAD, error.problem, error.remedy or "") for name in family.programs
            )
            continue

        for name in family.programs:
            program = installed.get(name)
            if program:
                yield Item(name, GOOD, f"{program.version} from {program.source}: {program.path}")
                continue

            missing = True
            notes = list(finder.notes[name])
            plans = [source.plan for source in finder.ways.of(family, notes)]
            why = f" ({'; '.join(notes)})" if notes else ""
            if plans:
                yield Item(
                    name, WARNING, f"not installed{why}; it would be {', else '.join(plans)}"
                )
            else:
                remedy = "install Go or a conda-forge client, or set K8SHA_BIN_DIR to a folder that has it"
                if finder.ways.disabled_by:
                    remedy = f"run `k8sha doctor --prepare` without {finder.ways.disabled_by}"
                yield Item(
                    name, BAD, f"not installed, and cannot be downloaded or built{why}", remedy
                )

    yield _snapshot_tools(finder)
    if go:
        yield Item("go", GOOD, go)
    else:
        description = "not installed; needed only to build programs"
        remedy = "install Go, or set K8SHA_BIN_DIR to a folder with the programs" if missing else ""
        yield Item("go", WARNING if missing else GOOD, description, remedy)

    free = _free_mib(settings.cache)
    if missing and free is not None and free < BUILD_MIB:
        description = f"{free} MiB free for {settings.cache}"
        yield Item("room to build", WARNING, description, f"a build needs {BUILD_MIB} MiB")


def _snapshot_tools(finder: Finder) -> Item:
    """Inspects the etcd tools. Only the restore suite needs them, so their absence is never *bad*."""
    from pytest_k8sha.clusters.providers.local.components import STORE_TOOLS

    name = "etcd snapshot tools"
    try:
        installed = finder.here(STORE_TOOLS)
    except K8shaError as error:
        return Item(name, WARNING, error.problem, error.remedy or "")

    if len(installed) == len(STORE_TOOLS.programs):
        return Item(
            name, GOOD, ", ".join(f"{tool.name} {tool.version}" for tool in installed.values())
        )

    needed = f"{', '.join(STORE_TOOLS.programs)} {STORE_TOOLS.oldest} or newer"
    return Item(
        name, WARNING, f"not installed; the restore suite needs {needed}", "k8sha doctor --prepare"
    )


def _finder(settings: Settings, progress: Progress) -> Finder:
    from pytest_k8sha.clusters.providers.local.programs import Finder

    return Finder(settings, DEFAULT_KUBERNETES, progress=progress)


def _go_version() -> str:
    """Returns the version and path of Go. Empty if it is not installed or does not run."""
    from pytest_k8sha.core.runtime import processes

    path = shutil.which("go")
    if not path:
        return ""

    try:
        return f"{processes.run([path, 'version'], timeout=20).stdout.strip()} ({path})"
    except K8shaError:
        return ""


def _machine(settings: Settings) -> Iterator[Item]:
    """Inspects the folders for state and cache, the memory, the cores, the ports and the host names."""
    import psutil

    for name, folder, variable in (
        ("state", settings.state, "K8SHA_STATE"),
        ("cache", settings.cache, "K8SHA_CACHE"),
    ):
        base = _nearest_existing(folder)
        if not (base.is_dir() and os.access(base, os.W_OK | os.X_OK)):
            yield Item(
                name, BAD, f"{folder} cannot be written", f"set {variable} to a writable folder"
            )
            continue

        free = _free_mib(folder)
        enough = free is None or free >= DISK_MIB
        remedy = (
            "" if enough else f"free disk space, or set {variable}; a cluster needs {DISK_MIB} MiB"
        )
        yield Item(name, GOOD if enough else BAD, f"{folder}, {free} MiB free", remedy)

    memory = psutil.virtual_memory().available // 2**20
    enough = memory >= MEMORY_MIB
    remedy = (
        ""
        if enough
        else f"stop other programs: the clusters of `k8sha run` need about {MEMORY_MIB} MiB"
    )
    yield Item("memory", GOOD if enough else WARNING, f"{memory} MiB available", remedy)
    yield Item("cores", GOOD, f"{usable_cores()}")
    yield _ports()
    yield _hostnames()


def _hostnames() -> Item:
    from pytest_k8sha.core.runtime import processes

    if processes.can_set_hostname():
        description = "each member of a local cluster gets its own"
    else:
        description = "the members of a local cluster share one, so AVL-API-002 cannot tell their API servers apart"
    return Item("host names", GOOD, description)


def _ports() -> Item:
    """Reserves and releases the ports of two clusters with one member each."""
    from pytest_k8sha.clusters.providers.local import layout, ports
    from pytest_k8sha.core import temporary

    needed = 2 * layout.ports_needed(1)
    with temporary.folder() as folder:
        try:
            ports.reserve(folder, needed).release()
        except (K8shaError, OSError) as error:
            return Item("ports", BAD, str(error))

    return Item("ports", GOOD, f"{needed} are free on 127.0.0.1 from {ports.FIRST} to {ports.LAST}")


def _leftovers(settings: Settings) -> Iterator[Item]:
    """Lists the runs that have not cleaned up: those that were killed, and those that are still running."""
    from pytest_k8sha.clusters.runs import pending

    runs = pending(settings)
    killed = [run for run, running in runs.items() if not running]
    active = [run for run, running in runs.items() if running]
    if killed:
        yield Item("killed runs", WARNING, ", ".join(killed), "k8sha recover")
    else:
        yield Item("killed runs", GOOD, "none")

    if active:
        yield Item("running", GOOD, ", ".join(active))


def _kept() -> Iterator[Item]:
    """Inspects whether each kept cluster is still alive."""
    from pytest_k8sha.cli import existing_clusters

    provisioner = existing_clusters.provisioner()
    for name, state in provisioner.kept().items():
        try:
            alive = provisioner.alive(state)
        except K8shaError as error:
            yield Item(name, WARNING, f"its state is unknown: {error}")
            continue

        if alive:
            yield Item(name, GOOD, f"alive, {state.provider}")
        else:
            yield Item(name, WARNING, "dead", commands.command("k8sha down {}", name))


def _contexts() -> Iterator[Item]:
    from pytest_k8sha.clusters.kube import kubeconfig

    files = ", ".join(map(str, kubeconfig.paths()))
    try:
        names = kubeconfig.names()
    except K8shaError as error:
        yield Item(files, WARNING, str(error), "correct the file, or KUBECONFIG")
        return

    description = ", ".join(names) if names else "no context (none is needed for local clusters)"
    yield Item(files, GOOD, description)


def _prerequisites(provider: object) -> Iterator[Item]:
    """Inspects what another provider needs. The default local clusters need none of it."""
    from pytest_k8sha.clusters.providers.base import SupportsPrerequisites

    if isinstance(provider, SupportsPrerequisites):
        for need in provider.prerequisites():
            if need.ok:
                yield Item(need.what, GOOD, need.detail)
            else:
                yield Item(need.what, WARNING, need.detail, need.remedy)


def _extras() -> Iterator[Item]:
    """Lists the optional pytest plugins. A missing one is not a problem."""
    from importlib.util import find_spec

    use = "pytest -n, tests in parallel"
    if find_spec("xdist"):
        yield Item("xdist", GOOD, f"installed: {use}", "")
    else:
        remedy = commands.command("pip install pytest-xdist")
        yield Item("xdist", GOOD, f"not installed: {use}", remedy)


def _probe(name: str, order: ClusterSpec) -> dict[str, Any]:
    """Returns the capabilities of a cluster. One that does not exist yet is reported, not created."""
    from pytest_k8sha.cli import existing_clusters

    try:
        with existing_clusters.find(name, order) as cluster:
            if cluster is None:
                return {"made": "by the run"}
            capabilities = cluster.capabilities
            return {
                "version": capabilities.version,
                "uid": capabilities.uid,
                "capabilities": capabilities.as_dict(),
                "problems": capabilities.problems,
            }
    except K8shaError as error:
        return {"problem": str(error)}


def _nearest_existing(folder: Path) -> Path:
    """Returns the folder, or its nearest parent that exists."""
    return next(path for path in (folder, *folder.parents) if path.exists())


def _free_mib(folder: Path) -> int | None:
    """Returns the free space on the folder's disk, in MiB."""
    try:
        return shutil.disk_usage(_nearest_existing(folder)).free // 2**20
    except OSError:
        return None


def _show(topics: dict[str, list[Item]], probed: dict[str, dict[str, Any]], *, good: bool) -> None:
    """Prints the items by topic, then the capabilities of each probed cluster, then the conclusion."""
    sections = ["\n".join([topic, *map(str, items)]) for topic, items in topics.items() if items]
    console.say("\n\n".join(sections))

    for name, facts in probed.items():
        if "problem" in facts:  # already printed as an item
            continue
        if "made" in facts:
            console.say(f"\ncluster {name} does not exist yet; a run would create it")
            continue

        console.say(f"\ncluster {name}: {facts['version']}, uid {facts['uid']}")
        capabilities = {
            k: v for k, v in facts["capabilities"].items() if not k.startswith(("kind:", "api:"))
        }
        groups = [k.removeprefix("api:") for k in facts["capabilities"] if k.startswith("api:")]
        for capability, detail in capabilities.items():
            console.say(f"  {capability}: {detail}")

        console.say(f"  API groups: {', '.join(groups)}")
        for problem in facts["problems"]:
            console.say(f"  could not be probed: {problem}")

    verdict = (
        "can run here" if good else "cannot run here, or a cluster has a problem; see BAD above"
    )
    console.say(f"\nthe local provider {verdict}")

"""The `twin` provider: copies a cluster, or a snapshot file, to a local control plane."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import changeable, control_plane
from pytest_k8sha.clusters.providers.twin.options import TwinOptions
from pytest_k8sha.clusters.usage.source import TWIN_FILE, UsageSource
from pytest_k8sha.core import temporary
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, UsageError
from pytest_k8sha.core.model import Impact, Run

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pydantic import BaseModel

    from pytest_k8sha.clusters.providers.base import ClusterState, Request
    from pytest_k8sha.clusters.providers.local.layout import Layout
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.safety.journal import Journal


@dataclass(frozen=True)
class About:
    """The source of a copy. The first four fields are those of its `ClusterSnapshot`."""

    source: str
    version: str
    taken: str
    unread: dict[str, str]
    gaps: list[str]
    differences: list[str]
    """How the copy differed from the snapshot after its controllers had run. They are among the ``gaps`` too."""
    unenforced_policies: dict[str, str]


def about(state: ClusterState) -> About:
    """Returns what a copy has recorded about its source."""
    return About(**state.details["about"])


def temporary_twin(
    snapshot: ClusterSnapshot, journal: Journal
) -> AbstractContextManager[ClusterState]:
    """A copy that ends with the block, or with this process."""
    return control_plane.temporary(
        journal, lambda request: _create(request, snapshot, TwinOptions(), "")
    )


def take_for_rehearsal(state: ClusterState, journal: Journal) -> bool:
    """Returns whether the caller may change this cluster itself, and need not copy it.

    That holds for a twin with the option ``rehearsal`` that ends with the journal's run. Raises `Inconclusive` if it
    was taken before, because it then differs from its source.
    """
    folder = Path(state.place)
    if state.provider != TwinProvider.name or not state.options.get("rehearsal"):
        return False
    if not folder.is_relative_to(journal.path.parent):  # it is kept for later runs
        return False

    try:
        (folder / "config" / "taken").touch(exist_ok=False)
    except FileExistsError:
        raise Inconclusive(
            f"a change was already rehearsed on the twin {state.name}",
            remedy="omit rehearsal=true, so that each rehearsal gets its own copy",
        ) from None
    return True


class TwinProvider(LocalProvider):
    """Creates a local cluster, and loads a snapshot of a context or a file into it.

    See `pytest_k8sha.clusters.providers.base.Provider` for its methods.
    """

    name = "twin"
    options: type[BaseModel] = TwinOptions
    takes_argument = True

    def check_source(self, argument: str | None, options: TwinOptions) -> None:
        """Raises `UsageError` for two sources, and for a file that is not a snapshot."""
        from pytest_k8sha.clusters.providers.twin import snapshot_file

        if options.snapshot and (argument or options.kubeconfig):
            remedy = "write NAME=twin:CONTEXT or NAME=twin,snapshot=FILE"
            raise UsageError("a twin copies either a context or a snapshot file", remedy=remedy)
        if options.snapshot and options.prometheus:
            remedy = "name Prometheus when you run `k8sha snapshot`"
            raise UsageError("a snapshot file has its own usage figures", remedy=remedy)
        if options.snapshot:
            snapshot_file.check_header(Path(options.snapshot))

    def has_source(self, state: ClusterState, argument: str | None, options: TwinOptions) -> bool:
        """Whether a kept twin is a copy of this context, or of this version of the file."""
        return bool(state.details["source"] == _source_id(argument, options))

    def create(self, request: Request) -> ClusterState:
        from pytest_k8sha.clusters.providers.twin import definitions, installation, snapshot_file

        options = request.options
        assert isinstance(options, TwinOptions)  # noqa: S101 - the registry pairs provider and options
        source = _source_id(request.argument, options)
        snapshot = (
            snapshot_file.load(Path(options.snapshot))
            if options.snapshot
            else _read(request, options)
        )
        if not options.kubernetes:
            installation.install(snapshot.version, request.progress)

        if options.rehearsal:
            snapshot = definitions.without_unused(changeable.adapted(snapshot), options.schemas)

        state = _create(request, snapshot, options, source)
        state.details["source_facts"] = _source_facts(snapshot, request.argument, options)
        state.save()
        return state

    def about(self, state: ClusterState) -> About:
        return about(state)

    def capabilities(self, state: ClusterState) -> Mapping[str, str]:
        """Returns the capabilities of a copy. Omits those of its control plane, which is not the
        source's.
        """
        facts = about(state)
        heartbeat = super().capabilities(_as_local(state))["faults:heartbeat"]
        return {
            **({"faults:heartbeat": heartbeat} if state.options.get("controllers", True) else {}),
            "issuer": "the copy's CA key is available",
            "nodes:copied": " ".join(
                [f"a copy of {facts.source} ({facts.version}) at {facts.taken}.", *facts.gaps]
            ),
        }

    @staticmethod
    def _layout(state: ClusterState) -> Layout:
        return LocalProvider._layout(_as_local(state))  # noqa: SLF001 - the overridden method


def _as_local(state: ClusterState) -> ClusterState:
    """Returns the state with the options of the local cluster that holds the copy."""
    return replace(state, options=state.details["local"])


def _context(argument: str | None, options: TwinOptions) -> kubeconfig.Context:
    try:
        return kubeconfig.load(options.kubeconfig, argument)
    except UsageError as error:  # the rest of the fleet continues, as with the provider `context`
        raise EnvironmentFailure(str(error)) from error


def _source_id(argument: str | None, options: TwinOptions) -> str:
    """Identifies a source: a file with the time of its last change, or a context with its server."""
    if options.snapshot:
        path = Path(options.snapshot).resolve()
        return f"{path} {path.stat().st_mtime_ns}"
    context = _context(argument, options)
    return f"{context.name} {context.server}"


def _source_facts(
    snapshot: ClusterSnapshot, argument: str | None, options: TwinOptions
) -> dict[str, str]:
    """Returns the uid, context and kubeconfig of the source, where they are known.

    Exceptions, baselines and fix scripts refer to the source, not to the copy.
    """
    uids = {
        namespace["metadata"]["name"]: namespace["metadata"].get("uid")
        for namespace in snapshot["namespaces"]
    }
    facts = {
        "source_uid": uids.get("kube-system"),
        "source_context": None if options.snapshot else _context(argument, options).name,
        "source_kubeconfig": options.kubeconfig,
    }
    return {name: value for name, value in facts.items() if value}


def _read(request: Request, options: TwinOptions) -> ClusterSnapshot:
    """Takes a snapshot of the source's context, with a client that can only read."""
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
    from pytest_k8sha.clusters.providers.twin import reader
    from pytest_k8sha.core.safety.guard import Guard

    context = _context(request.argument, options)
    request.progress(f"reading {context.name}")
    guard = Guard(context.name, Impact.OBSERVE, Run(id="twin", owner="twin", expires=0))
    # The folder `config` is removed with the cluster, also after a SIGKILL.
    (request.place / "config").mkdir(mode=0o700, exist_ok=True)
    with temporary.folder(request.place / "config") as private:
        client = Client(context.connector(private), guard=guard, private=private)
        client.retries.enabled = True
        lists = Snapshot(client, usage_source=UsageSource(options.model_dump()))
        return reader.read(lists, context.name, with_map=True)


def _create(
    request: Request, snapshot: ClusterSnapshot, options: TwinOptions, source: str
) -> ClusterState:
    """Starts a control plane, and loads the snapshot into it. ``source`` is empty for a rehearsal."""
    from pytest_k8sha.clusters.providers.twin import definitions, gaps, loader, policies
    from pytest_k8sha.clusters.usage import stored

    local_options = options.local(snapshot, rehearsal=options.rehearsal or not source)
    local = control_plane.start(request, snapshot.version, local_options, etcd_only=True)
    try:
        request.progress(f"copying {len(snapshot['nodes'])} nodes and {len(snapshot['pods'])} pods")
        snapshot = definitions.with_schemas(snapshot, options.schemas)
        loaded, differences = loader.load(local, snapshot, run=options.controllers)
        stored.save(snapshot.usage, Path(local.place, TWIN_FILE))
        version = local.details["version"]
        for sentence in (*gaps.other_version(loaded, version), *loaded.notes):
            request.progress(sentence)

        known_gaps = gaps.gaps(loaded, version)
        unenforced = policies.unenforced(loaded)
        facts = About(
            loaded.source,
            loaded.version,
            loaded.taken,
            loaded.unread,
            known_gaps,
            differences,
            unenforced,
        )
        details = {
            **local.details,
            "local": local.options,
            "about": asdict(facts),
            "source": source,
        }
        state = replace(
            local,
            provider=TwinProvider.name,
            options=options.model_dump(mode="json"),
            details=details,
        )
        state.save()
    except BaseException:
        LocalProvider().delete(local)
        raise
    return state

"""A copy that serves several rehearsals in turn. Its etcd and its API server start only once."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import CONTROLLER_MANAGER, KWOK, SCHEDULER
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import control_plane, controllers, definitions, loader
from pytest_k8sha.clusters.providers.twin.checkpoint import Checkpoint
from pytest_k8sha.clusters.providers.twin.options import TwinOptions
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.whatif import bare_copy

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.safety.journal import Journal

_WRITTEN_BY_RESET = tuple(dict.fromkeys([*bare_copy.REPLACED, *controllers.WORKLOADS]))
"""The resources that a new copy lacks. They are most of a large cluster, and scenarios write their own versions."""


@contextmanager
def start(source: ClusterSnapshot, journal: Journal) -> Iterator[ResettableCopy]:
    """Starts etcd and the API server of a copy, and removes the copy on exit. Scenarios can take it over at once."""
    options = TwinOptions().local(source, rehearsal=True)
    create = partial(control_plane.start, version=source.version, options=options, etcd_only=True)
    with control_plane.temporary(journal, create) as state:
        without_schemas = definitions.with_schemas(source, ())
        loaded, _ = loader.load(state, without_schemas, run=False, omitted=_WRITTEN_BY_RESET)
        yield ResettableCopy(state, source, loaded)


class ResettableCopy:
    """A running copy. ``loaded`` is the part of ``source`` that its API server can serve."""

    def __init__(
        self, state: ClusterState, source: ClusterSnapshot, loaded: ClusterSnapshot
    ) -> None:
        self.state = state
        self._source = source
        self._loaded = loaded
        self._client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
        self._store = Store(control_plane.etcd(state))
        self._checkpoint = Checkpoint(control_plane.etcd(state))

    def reset(self, schema_groups: Collection[str] = ()) -> None:
        """Gives the copy all objects of its source, whatever was done to it before, and starts its controllers.

        The API server then validates the custom resources of ``schema_groups``. Raises `WaitTimeout`.
        """
        self._stop_controllers()
        self._restore_objects(schema_groups)

        # The controllers start from the API server's caches, and would replace a pod that is not there yet.
        bare_copy.await_watch_caches(self._client, set(_WRITTEN_BY_RESET))
        eventually(
            lambda: loader.serves(self._client, self._loaded),
            what="the copy serves its custom resources",
            timeout=self.state.options["start_timeout"],
        )

        # Scenarios run the controller manager with other controllers.
        name, _, value = controllers.flag(self._source, endpoints=False).partition("=")
        control = Control(Path(self.state.place))
        control.order("restart", component=CONTROLLER_MANAGER, member=0, flags={name: value})
        loader.start_controllers(self.state, self._loaded, self._client)

    def _stop_controllers(self) -> None:
        faults = LocalProvider().faults(self.state)
        for component in (CONTROLLER_MANAGER, SCHEDULER, KWOK):
            faults.kill(component)

    def _restore_objects(self, schema_groups: Collection[str]) -> None:
        # The checkpoint would delete these too, but only after it has read them.
        for resource in _WRITTEN_BY_RESET:
            self._store.replace(resource, [])
        self._checkpoint.restore()

        loader.write(self.state, self._loaded, _WRITTEN_BY_RESET, run=True)

        validated = []
        for definition in self._source[DEFINITIONS]:
            if definition["spec"]["group"] in schema_groups:
                validated.append(definition)
        if validated:
            with_schemas = replace(
                self._loaded, objects=self._loaded.objects | {DEFINITIONS: validated}
            )
            loader.write(self.state, with_schemas, [DEFINITIONS], run=True)

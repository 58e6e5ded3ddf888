"""Starts the control plane of a copy, which cannot connect to anything but its own etcd."""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.clusters.providers.base import ClusterState, Request
from pytest_k8sha.clusters.providers.local.commands import APISERVER
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.local.layout import ETCD_SOCKET
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import versions
from pytest_k8sha.clusters.providers.twin.resources import MAX_OBJECT_BYTES
from pytest_k8sha.core.errors import StartFailed
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.safety.journal import Journal

ADMISSION_PLUGINS = {
    "serviceaccounts": "ServiceAccount",
    "priorityclasses.scheduling.k8s.io": "Priority",
    "runtimeclasses.node.k8s.io": "RuntimeClass",
}
"""Each plugin is disabled if its objects could not be read, so that it does not report them as missing."""
# What the API server logs when it cannot decode an object in etcd.
_UNDECODABLE = re.compile(
    r"failed to list [^\n]*(cannot unmarshal|quantities must|parsing time|illegal base64|no kind )[^;\n]*"
)


def start(
    request: Request, version: str, options: LocalOptions, *, etcd_only: bool = False
) -> ClusterState:
    """Creates a local cluster for a source whose API server has this ``gitVersion``."""
    flags = (
        f"etcd-servers=unix://{ETCD_SOCKET}",
        *(f"etcd-{name}=" for name in ("cafile", "certfile", "keyfile")),
    )
    isolation = {
        "kubernetes": options.kubernetes or versions.closest_installed(version),
        "etcd_args": (*options.etcd_args, f"max-request-bytes={2 * MAX_OBJECT_BYTES}"),
        "apiserver_args": (*options.apiserver_args, *flags),
        "sealed": True,
    }
    return LocalProvider(etcd_only=etcd_only).create(
        replace(request, options=options.model_copy(update=isolation))
    )


def etcd(state: ClusterState) -> Etcd:
    """Returns a client of the copy's etcd, which it reaches through a Unix socket."""
    return Etcd(EtcdAccess((f"unix://{state.place}/logs/{ETCD_SOCKET}",)), Impact.DISRUPT)


def start_api_server(
    state: ClusterState, client: Client, accept: Callable[[], bool] = lambda: True
) -> None:
    """Starts the API server, and waits until it is ready and ``accept`` returns True.

    Raises `StartFailed` and `WaitTimeout`.
    """
    control = Control(Path(state.place))
    log = Path(state.place, "logs", f"{APISERVER}-0.log")

    def is_ready() -> bool:
        text = log.read_text(errors="replace")
        error = _UNDECODABLE.search(text)
        if error:
            raise StartFailed(
                f"the snapshot has an invalid object ({error[0][:300]})",
                remedy="take a new snapshot",
            )

        failure = control.order("status")["failure"]
        if failure:
            raise StartFailed(f"the copy did not start: {failure}", logs={log: text[-2000:]})

        return bool(client.get("/readyz")) and accept()

    control.order("start", component=APISERVER, member=0)
    eventually(
        is_ready,
        what="the copy is ready",
        timeout=state.options["start_timeout"],
        interval=0.1,
        growth=1.03,
    )


@contextmanager
def temporary(
    journal: Journal, create: Callable[[Request], ClusterState]
) -> Iterator[ClusterState]:
    """Journals and creates a local cluster that ends with the block, or with this process."""
    name = nonce("copy")
    folder = journal.path.parent / "clusters" / name
    entry = journal.intent("cluster", cluster=name, provider=LocalProvider.name, place=str(folder))
    folder.mkdir(mode=0o700, parents=True)
    options = LocalOptions.model_validate({})
    state = create(Request(name, None, options, folder, journal, lambda _: None, ProcessId.own()))
    try:
        journal.made(entry, made=True)
        yield state
    finally:
        LocalProvider().delete(state)
        shutil.rmtree(folder, ignore_errors=True)
        journal.gone([entry])

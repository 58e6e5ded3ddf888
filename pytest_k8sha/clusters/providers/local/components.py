"""Which programs a cluster consists of, and which versions of them will do."""

from __future__ import annotations

import sys
from dataclasses import dataclass, replace

from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    ETCD,
    ETCDCTL,
    ETCDUTL,
    KUBECTL,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.core.settings import DEFAULT_KUBERNETES


@dataclass(frozen=True)
class Family:
    """Programs that are released together, and of which a cluster has one version.

    ``version`` is the one to download or build. Unless ``exact``, any version from ``oldest`` up to the same minor
    release is accepted. ``package`` is the conda-forge package; empty if there is none.
    """

    name: str
    programs: tuple[str, ...]
    version: str
    oldest: str
    package: str = ""
    exact: bool = False

    def takes(self, version: str) -> bool:
        """Whether a version that was found or installed is accepted."""
        if self.exact:
            return version == self.version
        return (
            parts(self.oldest) <= parts(version) and parts(version)[:2] <= parts(self.version)[:2]
        )

    def counts(self, version: str) -> bool:
        """Whether a binary that the user supplied is accepted: any of this major release, unless ``exact``."""
        if self.exact:
            return version == self.version
        return parts(version)[0] == parts(self.version)[0]

    def pinned(self, version: str) -> Family:
        """Returns the family with exactly this version."""
        return replace(self, version=version, exact=True)

    def only(self, program: str) -> Family:
        """Returns the family with only this program."""
        return replace(self, programs=(program,))

    @property
    def range(self) -> str:
        """The versions, as conda writes them."""
        if self.exact:
            return f"=={self.version}"
        major, minor = parts(self.version)[:2]
        return f">={self.oldest},<{major}.{minor + 1}"

    def __str__(self) -> str:
        return f"{'Kubernetes' if self.name == 'kubernetes' else self.name} {self.version}"


KUBERNETES = Family(
    "kubernetes",
    (APISERVER, CONTROLLER_MANAGER, SCHEDULER),
    DEFAULT_KUBERNETES,
    "1.34.0",
    "kubernetes-server",
)
CLIENT = replace(KUBERNETES, programs=(KUBECTL,), package="kubernetes-client")
"""No cluster needs it: the project's own tests compare with it."""
STORE = Family("etcd", (ETCD,), "3.6.16", "3.4.16", "etcd")
"""The etcd that a cluster runs on. It is thrown away, so an old one is good enough."""
STORE_TOOLS = Family("etcd", (ETCD, ETCDCTL, ETCDUTL), STORE.version, "3.6.0")
"""The tools that save, restore and test snapshots, also for a cluster that runs an older etcd."""
NODES = Family("kwok", (KWOK,), "0.8.0" if sys.platform == "darwin" else "0.7.0", "0.7.0")
"""No SHA-256 is known for the macOS files of KWOK 0.7.0, so macOS gets the next release."""


def server_gates(server: str, etcd: str) -> tuple[str, ...]:
    """The feature gates with which an API server of one version works on an etcd of another.

    The API server serves a watch from revision 0, as KWOK sends it, as a streaming list, which needs progress
    notifications from etcd. Before 3.4.31 and 3.5.13 these are unreliable, and the API server rejects the watch.
    """
    reports_progress = parts(etcd) >= ((3, 4, 31) if parts(etcd) < (3, 5) else (3, 5, 13))
    if reports_progress or parts(server) < (1, 27):
        return ()
    return ("WatchList=false",)


def parts(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in version.split("."))

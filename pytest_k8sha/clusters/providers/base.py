"""The protocol of providers, and the stored state of a cluster."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, runtime_checkable

from pytest_k8sha.core import files
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network.addresses import join_host_port

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pydantic import BaseModel

    from pytest_k8sha.clusters.kube.etcd import EtcdAccess
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.runtime.processes import ProcessId
    from pytest_k8sha.core.safety.journal import Journal

Progress = Callable[[str], None]
"""Called with one short sentence when a potentially slow step starts."""

STATE_FILE = "cluster.json"


@dataclass(frozen=True)
class ClusterState:
    """A cluster that exists: all that another process needs to use it, kept as ``cluster.json`` in its folder.

    ``made`` tells whether this project created the cluster and may delete it. ``ceiling`` is the provider's default;
    a fleet may lower it, and raise it only for a context that the user allowed by name.
    """

    name: str
    provider: str
    place: str
    kubeconfig: str
    context: str = ""
    made: bool = False
    ceiling: Impact = Impact.OBSERVE
    options: dict[str, Any] = field(default_factory=dict)
    details: dict[str, Any] = field(default_factory=dict)
    """Private state of the provider; no other module reads it."""

    def save(self) -> None:
        """Writes ``cluster.json`` in one step, readable by this user only."""
        path = Path(self.place) / STATE_FILE
        text = json.dumps({**asdict(self), "ceiling": str(self.ceiling)}, indent=1)
        files.write(path, text)

    @classmethod
    def load(cls, place: Path) -> ClusterState:
        """Reads the state from a cluster's folder. Raises `EnvironmentFailure` when the folder
        holds no cluster.
        """
        path = place / STATE_FILE
        try:
            data = json.loads(path.read_text())
        except (OSError, ValueError) as error:
            raise EnvironmentFailure(f"no cluster is described by {path} ({error})") from error
        return cls(**{**data, "ceiling": Impact.parse(data["ceiling"])})

    @classmethod
    def announced(cls, data: Mapping[str, Any]) -> ClusterState:
        """Returns the state of the possibly incomplete cluster that a journal entry names. Raises as `load` does."""
        folder = Path(str(data["place"]))
        if (folder / STATE_FILE).exists():
            return cls.load(folder)
        return cls(str(data["cluster"]), str(data["provider"]), str(folder), "", made=True)


@dataclass(frozen=True)
class Request:
    """A request for one cluster. ``place`` is an existing empty folder, mode 0700, for the cluster's files.

    ``owner`` is the process whose end must end the cluster; None for a cluster that is to stay (`k8sha up`).
    """

    name: str
    argument: str | None
    options: BaseModel
    place: Path
    journal: Journal
    progress: Progress
    owner: ProcessId | None


def log_tails(logs: Iterable[Path]) -> dict[Path, str]:
    """Returns the end of each log that is not empty, for `StartFailed`."""
    tails = {path: path.read_bytes()[-2000:].decode("utf-8", "replace").strip() for path in logs}
    return {path: text for path, text in tails.items() if text}


@dataclass(frozen=True)
class Listener:
    """A program of the control plane, or a kubelet, that serves TLS, and where this machine reaches it.

    ``component`` is the program's name; the peer port of etcd is ``etcd peer``. ``member`` counts control-plane
    members, and is -1 for a node.
    """

    component: str
    member: int
    host: str
    port: int
    node: str = ""

    def __str__(self) -> str:
        host_name = self.node or f"member {self.member}"
        return f"{self.component} of {host_name}"


class Faults(Protocol):
    """The faults that a provider can inject into a cluster. The caller journals each one. `heal` undoes them all; it is
    idempotent and needs only the cluster."""

    def stop_heartbeat(self, node: str) -> None:
        """The node stops reporting, as if it had lost power."""

    def resume_heartbeat(self, node: str) -> None: ...

    def stop_kubelet(self, node: str) -> None:
        """Stops the node's kubelet and keeps it down; its containers keep running, but are not restarted."""

    def start_kubelet(self, node: str) -> None: ...

    def kill_container(self, node: str, container: str) -> None:
        """Sends SIGKILL to all processes of a running container, which its kubelet then restarts. ``container`` is the
        id in the pod's status."""

    def freeze_container(self, node: str, container: str) -> None:
        """SIGSTOP to all processes of a running container: it holds its connections and answers nothing."""

    def is_frozen(self, node: str, container: str) -> bool:
        """Whether the container runs, and all of its processes are stopped."""

    def thaw_container(self, node: str, container: str) -> None: ...

    def stop(self, component: str, member: int = 0) -> None:
        """Ends a control-plane program (``etcd``, ``kube-apiserver``, ``kube-controller-manager``,
        ``kube-scheduler``) of one member and keeps it down."""

    def kill(self, component: str, member: int = 0) -> tuple[float, float] | None:
        """Like `stop`, with SIGKILL. Returns the monotonic times before and after the signal was sent, since a large
        process exits later; None if they are unknown."""

    def start(self, component: str, member: int = 0) -> None: ...

    def freeze(self, component: str, member: int = 0) -> None:
        """SIGSTOP: it holds its connections and answers nothing."""

    def halted(self, component: str, member: int = 0) -> bool:
        """Whether the program is there, and stopped by `freeze`."""

    def thaw(self, component: str, member: int = 0) -> None: ...

    def cut(self, component: str, member: int = 0) -> None:
        """Drops all traffic between the ``etcd`` of a member and its peers, or between the ``kube-apiserver`` of a
        member and its etcd. Like `delay`, it needs the capability ``faults:links``."""

    def delay(self, component: str, member: int, seconds: float) -> None:
        """Delays the traffic by ``seconds`` in each direction."""

    def mend(self, component: str, member: int = 0) -> None:
        """Undoes `cut` and `delay`."""

    def certify(self, component: str, member: int, seconds: float) -> None:
        """Gives the ``etcd`` or ``kube-apiserver`` of a member a serving certificate that expires in ``seconds``; a
        negative value gives an expired certificate."""

    def fill(self, component: str, member: int = 0) -> None:
        """Fills ``etcd`` through a member, until it raises NOSPACE. Raises `UsageError` unless its quota is small."""

    def relieve(self, component: str, member: int = 0) -> None:
        """Undoes `fill`: compacts, defragments and disarms the alarm."""

    def member_of(self, identity: str) -> int | None:
        """The member whose process holds a Lease under this identity (``HOST_UUID``); None if it is unknown.
        It may take seconds if the members share one host name."""

    def running(self, component: str) -> tuple[int, ...]:
        """The members on which the control-plane program runs now."""

    def instance(self, component: str, member: int = 0) -> str:
        """Returns a unique id of the component's current process; empty if it is not running."""

    def heal(self) -> None:
        """Undoes every fault of this cluster, and returns when the entire control plane is serving again."""


@runtime_checkable
class SupportsFreezeNodes(Protocol):
    """`Faults` that can also stop a whole cluster."""

    def freeze_nodes(self) -> None:
        """Pauses every running node. The nodes keep their addresses."""

    def thaw_nodes(self) -> None:
        """Undoes `freeze_nodes`. A node that was stopped before stays so."""


class Process(NamedTuple):
    """A process of a container. ``pid`` is its number on the node."""

    pid: str
    name: str
    is_stopped: bool


@runtime_checkable
class SupportsProcesses(Protocol):
    """`Faults` that reach the single processes of a container. ``container`` is the id in the pod's status."""

    def processes(self, node: str, container: str) -> list[Process]:
        """Returns the processes that have not ended, the oldest first."""

    def signal(self, node: str, pids: Sequence[str], signal: str) -> None:
        """Sends a signal, such as ``TERM``. `Faults.thaw_container` undoes ``STOP``."""

    def remove_container(self, node: str, container: str) -> None:
        """Removes a container that has ended from the runtime. Idempotent."""


@dataclass(frozen=True)
class Address:
    """The other side of a partition. ``port`` is a TCP port for measuring the effect. With ``only_port`` only that port
    is blocked, and otherwise the whole IP address or CIDR."""

    ip: str
    port: int
    only_port: bool = False

    def __str__(self) -> str:
        return join_host_port(self.ip, self.port)


class SupportsPartitions(Protocol):
    """`Faults` of a cluster with the capability ``faults:partitions``. ``pod`` is a UID, or empty for the node."""

    def partition(
        self,
        node: str,
        pod: str,
        addresses: Sequence[Address],
        name: str = "",
        direction: str = "both",
    ) -> None:
        """Drops the packets from (``ingress``) and to (``egress``) the addresses, until `rejoin` or `Faults.heal`.
        It replaces the partition with the same ``name``, and leaves others alone."""

    def reaches(self, node: str, pod: str, addresses: Sequence[Address]) -> list[Address]:
        """Returns the addresses that answer a TCP connection. A refusal is an answer."""

    def rejoin(self, node: str, pod: str, name: str = "") -> None:
        """Idempotent, and does nothing if the pod is gone."""


class Tools(Protocol):
    """The programs ``etcd``, ``etcdctl`` and ``etcdutl`` that fit one etcd."""

    def program(self, name: str) -> Path:
        """Raises `ProgramUnavailable`."""

    def version(self, name: str) -> tuple[int, ...]:
        """The version of such a program, such as (3, 6, 16)."""


class Storage(Protocol):
    """The etcd of a control plane whose data this machine can replace. Members count from 0."""

    access: EtcdAccess
    """The URLs and certificates of its members."""

    @property
    def tools(self) -> Tools: ...

    @property
    def scratch(self) -> Path:
        """A private folder (0700) on the same file system as the data; the caller makes folders of its own in it."""

    def membership(self, member: int) -> list[str]:
        """Returns the flags of ``etcdutl snapshot restore`` for this member, in a new cluster of all members."""

    def alone(self, member: int) -> list[str]:
        """The same for a new cluster of this member alone."""

    def replace(self, data: Mapping[int, Path]) -> AbstractContextManager[None]:
        """Stops the control plane, replaces the members' data with these folders, and runs only etcd during the block;
        then starts the API servers and the controllers. On an error it restores the old data and starts everything.
        After a SIGKILL, `Faults.heal` rolls it back."""


class Issuer(Protocol):
    """Makes client certificates that a cluster trusts, without asking the cluster."""

    def issue(self, user: str, groups: tuple[str, ...]) -> tuple[str, str]:
        """A certificate and its private key, both PEM, for the user (CN) in the groups (O), valid for a day."""


class Provider(Protocol):
    """Creates and deletes clusters of one type. Each cluster knows its provider::

        assert cluster.provider.alive(cluster.state)
        log_files = cluster.provider.logs(cluster.state)

    A provider is stateless: everything known about a cluster is in its `ClusterState`. The inherited defaults offer
    no logs, faults, issuer or etcd, as with most providers.
    """

    name: str
    options: type[BaseModel]
    """The keys that ``--k8sha-cluster NAME=PROVIDER,key=value`` and a fleet file may set, with defaults."""

    def create(self, request: Request) -> ClusterState:
        """Makes the cluster and returns when its API is ready. Journals each process before it starts.

        Raises `StartFailed`, `ProgramUnavailable` and other `EnvironmentFailure`. A partial cluster is removed; if that
        fails, `StartFailed` has ``left`` set, and `delete` removes the rest.
        """

    def delete(self, state: ClusterState) -> None:
        """Takes the cluster down; idempotent. Does nothing to a cluster that was not made by this project."""

    def alive(self, state: ClusterState) -> bool:
        """Whether the cluster's processes or containers run; no request is sent. Raises `K8shaError` where that
        is unknown."""

    def gone(self, state: ClusterState) -> bool:
        """Whether nothing of the cluster remains that could be restarted, so that all changes to it are gone too.
        Raises `K8shaError` if that is unknown."""

    def capabilities(self, state: ClusterState) -> Mapping[str, str]:
        """The capabilities that the provider knows without an API request, each with the reason."""

    def logs(self, state: ClusterState) -> Mapping[str, Path]:  # noqa: ARG002 - as below, for subclasses
        """Log files by a short name."""
        return {}

    def faults(self, state: ClusterState) -> Faults | None:  # noqa: ARG002
        return None

    def issuer(self, state: ClusterState) -> Issuer | None:  # noqa: ARG002
        """Returns None if certificates must be requested by CertificateSigningRequest, as on any cluster."""
        return None

    def etcd(self, state: ClusterState) -> EtcdAccess | None:  # noqa: ARG002
        """Returns the URLs and certificates of etcd; None if it is not accessible."""
        return None

    def listeners(self, state: ClusterState) -> tuple[Listener, ...]:  # noqa: ARG002
        """The TLS endpoints of the control plane that the provider knows without a request; empty if it knows none."""
        return ()

    def storage(self, state: ClusterState) -> Storage | None:  # noqa: ARG002
        """The cluster's etcd, where its data can be replaced."""
        return None

    def dial(self, state: ClusterState, address: str, port: int) -> tuple[str, int]:  # noqa: ARG002
        """Where to connect, from this machine, to reach an endpoint that the cluster's API servers advertise."""
        return address, port


class Prerequisite(NamedTuple):
    """The result of one preflight check. Only a failed check that is ``needed`` prevents creating clusters."""

    what: str
    ok: bool
    detail: str
    remedy: str = ""
    needed: bool = True


@runtime_checkable
class SupportsPrerequisites(Protocol):
    """A `Provider` that ``k8sha doctor`` reports on."""

    def prerequisites(self) -> Sequence[Prerequisite]:
        """Checks what the provider needs on this machine, and changes nothing."""


@runtime_checkable
class SupportsConnect(Protocol):
    """A `Provider` that implements ``cluster.connect``."""

    def connect(
        self, state: ClusterState, nodes: Sequence[Object], other_nodes: Sequence[Object]
    ) -> None:
        """Routes pod traffic between the Nodes of this cluster and those of another cluster of this provider. Raises
        `UsageError`, before any change, if their pod CIDRs overlap."""

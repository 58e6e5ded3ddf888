"""The `kind` provider: creates a kind cluster, or uses an existing one.

Each cluster has a folder (``place``). `MARK_FILE` is written there before `kind create` runs, and the state file
after the cluster is ready. A folder with only the first belongs to a partial cluster, whose creation was
interrupted. An existing cluster (``kind:NAME``) gets no mark, so it is never deleted.
"""

from __future__ import annotations

import contextlib
import json
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.providers.base import (
    STATE_FILE,
    ClusterState,
    Faults,
    Prerequisite,
    Provider,
    Request,
)
from pytest_k8sha.clusters.providers.kind import command, node_image, routes
from pytest_k8sha.clusters.providers.kind.command import Kind
from pytest_k8sha.clusters.providers.kind.disks import NodeDisks
from pytest_k8sha.clusters.providers.kind.engine import (
    CLUSTER_LABEL,
    CONTROL_PLANE,
    ENGINES,
    Engine,
)
from pytest_k8sha.clusters.providers.kind.faults import KindFaults
from pytest_k8sha.clusters.providers.kind.images import Images
from pytest_k8sha.clusters.providers.kind.logs import Logs
from pytest_k8sha.clusters.providers.kind.node_files import NodeFiles
from pytest_k8sha.clusters.providers.kind.options import KindOptions
from pytest_k8sha.clusters.providers.kind.preflight import (
    preflight,
    require_prerequisites,
    start_remedy,
)
from pytest_k8sha.clusters.providers.local.nodes import Nodes, connect
from pytest_k8sha.clusters.providers.local.progress import ProgressReporter
from pytest_k8sha.core import clock, files, text_files, wait
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    K8shaError,
    NotEvaluated,
    ProgramFailed,
    StartFailed,
    UsageError,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.conditions import is_observed, is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.text import plural

if TYPE_CHECKING:
    from pydantic import BaseModel

    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object

MARK_FILE = "kind.json"
"""Written, and synced to the disk, before a cluster is made: what `delete` may remove."""

_MAX_NAME_LENGTH = 24
"""A node's name is a host name: 63 characters with what kind and this provider add."""

_RACES = ("failed to lock config file", "port is already allocated", "address already in use")
"""Errors after which `kind create` is retried: a locked kubeconfig, which kind does not wait for, and an API server
port that was taken between its lookup and its use."""
_CREATE_TRIES = 2

_DELETE_TRIES = 2
_STRAY_GRACE = 5.0
"""Seconds that a process left over from an interrupted creation gets to exit."""
_LOG_EXPORT_TIMEOUT = 60.0


class KindProvider(Provider):
    """Clusters of node containers (see `pytest_k8sha.clusters.providers.base.Provider`)."""

    name = "kind"
    options: type[BaseModel] = KindOptions

    def __init__(self) -> None:
        self._image_errors: dict[tuple[str, str, str], str] = {}
        """Why an image is not on a cluster: a pull that failed is not tried again for every check of a run."""

    def create(self, request: Request) -> ClusterState:
        """Creates a cluster and returns when all nodes are Ready, DNS works and pods can be created. With
        ``kind:NAME``, uses that existing cluster.

        Raises `EnvironmentFailure` with all unmet requirements, `UsageError` if the named cluster does not exist, and
        `StartFailed` with the log tails; the partial cluster is then removed.
        """
        options = request.options
        assert isinstance(options, KindOptions)  # noqa: S101 - the registry pairs provider and options
        warnings = require_prerequisites(options.engine)
        engine = Engine.find(options.engine)
        if request.argument:
            return self._adopt(request, engine, request.argument)

        for need in warnings:
            request.progress(f"note: {need.what} is {need.detail} ({need.remedy})")

        return self._make(request, options, engine, warnings)

    def delete(self, state: ClusterState) -> None:
        """Removes a cluster that this project made, also one that is half made; idempotent.

        Raises `EnvironmentFailure` when containers remain.
        """
        folder = Path(state.place)
        mark = None
        # If the mark is missing or incomplete, `kind create` has not run.
        with contextlib.suppress(OSError, ValueError):
            mark = json.loads((folder / MARK_FILE).read_text())

        if state.made and mark:
            half = not (folder / STATE_FILE).exists()
            if half:
                _end_kind_processes(folder, mark["cluster"])
            _remove(Kind(Engine(mark["engine"])), mark["cluster"], folder / "kubeconfig", half=half)

        for file in (
            folder / "kubeconfig",
            folder / "kubeconfig.lock",
            folder / MARK_FILE,
            folder / STATE_FILE,
        ):
            file.unlink(missing_ok=True)

    def alive(self, state: ClusterState) -> bool:
        """Whether at least one of the nodes runs."""
        return any(
            node.state in {"running", "paused"} for node in _engine(state).nodes(_cluster(state))
        )

    def gone(self, state: ClusterState) -> bool:
        """Whether the cluster has no containers left. After a reboot they still exist, but are stopped."""
        return not _engine(state).names(_cluster(state))

    def capabilities(self, state: ClusterState) -> Mapping[str, str]:
        how = f"kind, by {state.details['engine']}"
        capabilities = {
            "nodes:real": f"{how}: pods run in node containers",
            "faults:heartbeat": f"{how}: a node container is killed and started",
            "faults:kubelet": f"{how}: the kubelet in a node container is stopped and started",
            "faults:containers": f"{how}: containers of pods are killed, frozen and thawed in their node container",
            "faults:partitions": f"{how}: iptables drops the packets of pods and nodes",
            "faults:members": f"{how}: programs of control-plane nodes are stopped, killed, frozen and started",
        }
        members = state.details.get("members", 1)
        if members > 1:
            capabilities["members:many"] = capabilities[f"members:{members}"] = (
                f"{how}: {members} control-plane nodes"
            )
            capabilities["members:identity"] = f"{how}: each node has its own hostname"
        return capabilities

    def logs(self, state: ClusterState) -> Mapping[str, Path]:
        """The output of `kind`, and the nodes' logs such as ``control-plane/kubelet``. Fetches them again, for at most
        60 s."""
        logs = Logs(Path(state.place), _cluster(state))
        # Where the engine does not answer, there is what was fetched before.
        with contextlib.suppress(K8shaError):
            if not logs.fresh and self.alive(state):
                logs.export(Kind(_engine(state)), timeout=_LOG_EXPORT_TIMEOUT)
        return logs.files()

    def faults(self, state: ClusterState) -> Faults | None:
        """Returns the faults that act on the cluster's node containers."""
        return KindFaults(_engine(state), _cluster(state))

    def dial(self, state: ClusterState, address: str, port: int) -> tuple[str, int]:
        """Maps the address of a control-plane node to its published port, since the engine's network may be unreachable
        from this machine. Other addresses are unchanged."""
        engine = _engine(state)
        for node in engine.nodes(_cluster(state)):
            if node.role != CONTROL_PLANE or not node.running:
                continue
            network = engine.ports(node.name)
            published = network["published"].get(f"{port}/tcp") or []
            if address in network["addresses"] and published:
                return published[0]["HostIp"] or "127.0.0.1", int(published[0]["HostPort"])
        return address, port

    def prerequisites(self) -> list[Prerequisite]:
        return preflight()

    def connect(
        self, state: ClusterState, nodes: Sequence[Object], other_nodes: Sequence[Object]
    ) -> None:
        """Adds the routes between the nodes of two clusters."""
        routes.connect(_engine(state).name, nodes, other_nodes)

    def ensure_image(self, state: ClusterState, image: str = "") -> list[str]:
        """Makes sure that every node has the image (default: the probe image of the options), loading it from this
        machine where it does not; returns the nodes to which it was copied.

        Raises `NotEvaluated` with the image's name if it is unavailable.
        """
        # Already validated. The stored defaults would conflict with a kind configuration file.
        options = KindOptions.model_construct(**state.options)
        name = image or options.probe_image
        key = (state.place, _cluster(state), name)
        problem = self._image_errors.get(key)
        if problem:
            raise NotEvaluated(problem)

        try:
            return self.images(state).ensure(name, pull=options.pull)
        except NotEvaluated as error:
            self._image_errors[key] = str(error)
            raise

    def images(self, state: ClusterState) -> Images:
        """The images of the engine, and those on the nodes."""
        return Images(Kind(_engine(state)), _cluster(state))

    def node_files(self, state: ClusterState) -> NodeFiles:
        """The files of volumes and containers, as the nodes see them."""
        return NodeFiles(self.images(state), _cluster(state))

    def disks(self, state: ClusterState) -> NodeDisks | None:
        """The disks of the nodes, if the cluster was created with the option ``disk``."""
        return NodeDisks(_engine(state)) if state.made and state.options.get("disk") else None

    def chaos_mesh_values(self) -> dict[str, Any]:
        """The values of Chaos Mesh's chart for kind's container runtime."""
        daemon = {"runtime": "containerd", "socketPath": "/run/containerd/containerd.sock"}
        return {"chaosDaemon": daemon}

    def _adopt(self, request: Request, engine: Engine, cluster: str) -> ClusterState:
        """Uses a cluster that already exists, and copies its kubeconfig into the folder."""
        if cluster not in engine.clusters():
            raise UsageError(
                f"{engine.name} has no such kind cluster", value=cluster, allowed=engine.clusters()
            )

        request.progress(f"using the kind cluster {cluster}")
        path = request.place / "kubeconfig"
        path.touch(mode=0o600)
        path.write_text(Kind(engine).kubeconfig(cluster))
        return self._state(request, engine, cluster, made=False, timings={})

    def _make(
        self, request: Request, options: KindOptions, engine: Engine, warnings: list[Prerequisite]
    ) -> ClusterState:
        """Creates a cluster. If that fails, saves the nodes' logs and removes what was created."""
        deadline = clock.Deadline(options.start_timeout)
        cluster = f"k8sha-{request.name[:_MAX_NAME_LENGTH].rstrip('-')}-{secrets.token_hex(4)}"
        kind = Kind(engine)
        logs = Logs(request.place, cluster)
        config = request.place / "kind.yaml"
        config.write_text(
            text_files.read(Path(options.config)) if options.config else options.configuration()
        )
        # Record the name first, so that the cluster can be removed even if this process is killed.
        request.journal.intent("kind", cluster=request.name, place=str(request.place), name=cluster)
        files.write(
            request.place / MARK_FILE,
            json.dumps({"cluster": cluster, "engine": engine.name}),
            durable=True,
        )
        try:
            timings = self._bring_up(request, options, kind, cluster, deadline)
            return self._state(request, engine, cluster, made=True, timings=timings)
        except BaseException as error:
            # Export the logs before the node containers are removed. After an interrupt, do not wait for that.
            is_k8sha_error = isinstance(error, K8shaError)
            if is_k8sha_error and not isinstance(error, command.Interrupted):
                logs.export(kind, timeout=_LOG_EXPORT_TIMEOUT)

            tails = logs.tails() if is_k8sha_error else {}
            failed = f"the cluster {request.name} did not start"
            removal_error = self._clear(request.place, kind, cluster)
            if removal_error:
                problem = f"{failed}: {error}; and {removal_error.problem}"
                raise StartFailed(
                    problem, logs=tails, remedy=removal_error.remedy, left=True
                ) from error

            if isinstance(error, ProgramFailed) and (cause := command.pull_failure(str(error))):
                remedy = f"name a node image that the engine has or can pull: {request.name}=kind,image=IMAGE"
                raise StartFailed(f"{failed}: {cause}", logs=tails, remedy=remedy) from error

            if isinstance(error, (ProgramFailed, WaitTimeout)):
                remedy = start_remedy(str(error), tails.values(), warnings)
                raise StartFailed(f"{failed}: {error}", logs=tails, remedy=remedy) from error
            raise

    @staticmethod
    def _clear(folder: Path, kind: Kind, cluster: str) -> EnvironmentFailure | None:
        """Removes a partial cluster; returns the error if that fails."""
        try:
            _remove(kind, cluster, folder / "kubeconfig", half=True)
        except EnvironmentFailure as problem:
            return problem

        for file in (folder / "kubeconfig", folder / MARK_FILE):
            file.unlink(missing_ok=True)
        return None

    def _bring_up(
        self,
        request: Request,
        options: KindOptions,
        kind: Kind,
        cluster: str,
        deadline: clock.Deadline,
    ) -> dict[str, float]:
        """Runs `kind create`, and waits until pods can run. Returns the seconds from the start to the end of each
        step."""
        count = "from a file" if options.config else f"with {plural(options.nodes, 'node')}"
        kubeconfig = request.place / "kubeconfig"
        config = request.place / "kind.yaml"
        for attempt in range(1, _CREATE_TRIES + 1):
            request.progress(
                f"creating a kind cluster {count}" + (" (again)" if attempt > 1 else "")
            )
            try:
                image = node_image.chosen(kind.engine, options)
                log = Logs(request.place, cluster).created
                pull_time = kind.create(
                    cluster,
                    kubeconfig=kubeconfig,
                    config=config,
                    image=image,
                    log=log,
                    timeout=deadline.left,
                    progress=request.progress,
                )
                deadline = replace(deadline, seconds=deadline.seconds + pull_time)
                break
            except ProgramFailed as error:
                if attempt == _CREATE_TRIES or not any(race in str(error) for race in _RACES):
                    raise
                _remove(kind, cluster, kubeconfig, half=True)
                (request.place / "kubeconfig.lock").unlink(missing_ok=True)

        timings = {"kind": round(deadline.spent, 3)}
        private = request.place / "private"
        private.mkdir(mode=0o700, exist_ok=True)
        client = connect(kubeconfig, private)
        node_count = len(kind.engine.nodes(cluster))
        if not node_count:
            raise EnvironmentFailure(
                f"{kind.engine.name} shows no node container of the cluster that kind created"
            )

        if options.disk:
            _create_disks(request, kind.engine, cluster, options.disk)

        request.progress("waiting for the nodes to become Ready")
        left = max(deadline.left, 5.0)
        goal = f"{node_count} nodes are Ready"
        wait.eventually(
            lambda: len(Nodes(client).ready()),
            what=goal,
            timeout=left,
            growth=1,
            accept=lambda n: n == node_count,
        )

        # The API server rejects a pod until its ServiceAccount exists.
        default_account = "/api/v1/namespaces/default/serviceaccounts/default"
        wait.eventually(
            lambda: client.get(default_account),
            what="the default ServiceAccount exists",
            timeout=left,
        )

        step = "waiting for DNS and the other system pods"
        request.progress(step)
        reporter = ProgressReporter(request.progress, step)

        def unready() -> list[str]:
            reporter.passes()
            _request_probes(client)
            return _unready(client)

        wait.eventually(
            unready,
            what="the cluster's system pods, including DNS, are ready",
            timeout=max(deadline.left, 5.0),
            interval=0.2,
            growth=1,
            accept=lambda names: not names,
            describe=lambda names: f"not ready: {', '.join(names)}",
        )
        return {**timings, "ready": round(deadline.spent, 3)}

    def _state(
        self,
        request: Request,
        engine: Engine,
        cluster: str,
        *,
        made: bool,
        timings: dict[str, float],
    ) -> ClusterState:
        """Saves and returns the state of a running cluster. One that was not ``made`` here may only be observed."""
        from pytest_k8sha.clusters.kube import kubeconfig

        nodes = engine.nodes(cluster)
        context = kubeconfig.load(request.place / "kubeconfig")
        state = ClusterState(
            name=request.name,
            provider=self.name,
            place=str(request.place),
            kubeconfig=str(request.place / "kubeconfig"),
            context=context.name,
            made=made,
            ceiling=Impact.DISRUPT if made else Impact.OBSERVE,
            options=request.options.model_dump(mode="json"),
            details={
                "cluster": cluster,
                "engine": engine.name,
                "server": context.server,
                "nodes": [node.name for node in nodes],
                "members": sum(node.role == CONTROL_PLANE for node in nodes),
                "timings": timings,
            },
        )
        state.save()
        return state


def _create_disks(request: Request, engine: Engine, cluster: str, size: str) -> None:
    """Attaches a loop device for each node. Removing a node's container detaches its device."""
    request.progress(f"creating a disk of {size} for each node")
    for node in engine.nodes(cluster):
        request.journal.intent("loop device", cluster=request.name, node=node.name, size=size)
        NodeDisks(engine).create(node.name, int(quantity.parse(size)))


def _request_probes(client: Client) -> None:
    """Annotates the DNS pods that run but are not ready. The kubelet probes such a pod whenever it changes, and
    otherwise only every 10 seconds."""
    pods = "/api/v1/namespaces/kube-system/pods"
    patch = json.dumps(
        {"metadata": {"annotations": {"k8sha.dev/probed": str(clock.epoch())}}}
    ).encode()
    running = client.get(
        pods, labelSelector="k8s-app=kube-dns", fieldSelector="status.phase=Running"
    )
    for pod in running["items"]:
        if not is_ready(pod):
            client.request(
                "PATCH",
                f"{pods}/{name_of(pod)}",
                body=patch,
                content_type="application/merge-patch+json",
            )


def _unready(client: Client) -> list[str]:
    """Returns the Deployments and DaemonSets that lack ready pods, as NAMESPACE/NAME.

    Pods can be created before cluster DNS and each node's Service proxy are ready.
    """

    def lacks_ready_pods(workload: dict[str, Any]) -> bool:
        status = workload.get("status") or {}
        if not is_observed(workload):
            # A new DaemonSet reports 0 desired pods until its controller has observed it.
            return True
        # In each pair, the first field is a DaemonSet's and the second a Deployment's.
        replicas = status.get("desiredNumberScheduled", workload["spec"].get("replicas", 1))
        return int(status.get("numberReady", status.get("readyReplicas")) or 0) < int(replicas)

    workloads = []
    for resource in ("deployments", "daemonsets"):
        workloads.extend(client.get(f"/apis/apps/v1/{resource}")["items"])

    return [
        f"{obj['metadata']['namespace']}/{obj['metadata']['name']}"
        for obj in workloads
        if lacks_ready_pods(obj)
    ]


def _cluster(state: ClusterState) -> str:
    return str(state.details["cluster"])


def _engine(state: ClusterState) -> Engine:
    return Engine(str(state.details["engine"]))


def _end_kind_processes(folder: Path, cluster: str) -> None:
    """Stops processes that were creating a cluster when their owner was killed: on some systems they survive."""
    for stray in processes.processes_by_path(folder, programs=[command.KIND]):
        stray.end(_STRAY_GRACE)
    for stray in processes.processes_by_path(Path(f"{CLUSTER_LABEL}={cluster}"), programs=ENGINES):
        if not stray.wait(_STRAY_GRACE):
            stray.end(_STRAY_GRACE)


def _remove(kind: Kind, cluster: str, kubeconfig: Path, *, half: bool) -> None:
    """Removes a cluster with `kind delete`, which may be flaky, and then removes the containers that remain.

    ``half`` says that the cluster's creation did not finish.
    """
    for _ in range(_DELETE_TRIES):
        if not kind.engine.names(cluster):
            break
        # What it left is removed below, and what remains is reported.
        with contextlib.suppress(EnvironmentFailure):
            kind.delete(cluster, kubeconfig=kubeconfig)

    kind.engine.remove(cluster, settle=half)

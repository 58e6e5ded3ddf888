"""One cluster, as the code below `pytest_k8sha.api` uses it."""

from __future__ import annotations

import base64
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, cast

from filelock import FileLock

from pytest_k8sha.clusters.capabilities import Capabilities, probe
from pytest_k8sha.clusters.faults import InjectedFault, JournalledFaults
from pytest_k8sha.clusters.journalled_storage import JournalledStorage
from pytest_k8sha.clusters.kube import foreign_requests, kubeconfig
from pytest_k8sha.clusters.kube.client import Client
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.kube.transport.retries import Retries
from pytest_k8sha.clusters.providers.base import SupportsConnect
from pytest_k8sha.clusters.usage.source import TWIN_FILE, UsageSource
from pytest_k8sha.clusters.verbs.apply_arguments import require_names
from pytest_k8sha.clusters.verbs.images import replaced
from pytest_k8sha.clusters.verbs.node_images import NodeImages
from pytest_k8sha.clusters.verbs.sources import Source, read
from pytest_k8sha.clusters.verbs.verbs import Verbs
from pytest_k8sha.clusters.verbs.wait_verb import defines_served_kind
from pytest_k8sha.core.assertions.caller import is_internal
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import (
    ApiError,
    EnvironmentFailure,
    ImpactRefused,
    KindNotServed,
    NotEvaluated,
    UsageError,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.conditions import true_conditions
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import METADATA_SERVICE, NOWHERE, Impact, ObjectRef, Run, nonce
from pytest_k8sha.core.safety.guard import Guard
from pytest_k8sha.core.wait import eventually

if TYPE_CHECKING:
    from kubernetes.client import ApiClient

    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.clusters.kube.etcd import Etcd
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.clusters.providers.base import ClusterState, Issuer, Provider, Storage
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.safety.journal import Journal

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

TOKEN_SPEC = {"expirationSeconds": HOUR}

SETUP_DEADLINE = 1800.0
"""Seconds to wait for a set-up that another worker runs."""

NAMESPACE_DEADLINE = 120.0
"""Seconds to wait for a namespace to be deleted. Its controller retries only after half of the pods' grace period, so a
namespace whose pods take their full 30 s is gone after 32 s at the earliest."""


class ConnectedCluster(Verbs):
    """One cluster with its client, its guard and the operations of kubectl. A system's callbacks get it::

        def restore_replicas(cluster: ConnectedCluster, fault):
            cluster.scale("deployment/cache", fault["replicas"], fault["namespace"])

    `pytest_k8sha.Cluster` adds the methods that need a running test, such as traffic, faults and backups.

    Everything is read on first use. With ``ephemeral`` the cluster and its objects are deleted after the run, so the
    journal holds only changes outside it.
    """

    def __init__(
        self,
        state: ClusterState,
        provider: Provider,
        *,
        run: Run,
        private: Path,
        journal: Journal | None = None,
        ephemeral: bool = False,
        ceiling: Impact | None = None,
        metadata_service: str | None = None,
    ) -> None:
        self.state = state
        self.provider = provider
        self.run = run
        self.journal = journal
        self._private = private
        self._has_signer = True
        self.retries = Retries()
        self.ceiling = state.ceiling if ceiling is None else ceiling
        self.metadata_service = metadata_service or (NOWHERE if state.made else METADATA_SERVICE)
        """The address of the cloud's metadata service, or `NOWHERE`. A cluster that was created for a run is not in a
        cloud, so the usual address would reach the metadata service of this machine."""
        # The guard may look up a namespace's owner before the client exists, so it gets the client lazily.
        self.guard = Guard(
            cluster=state.name,
            ceiling=self.ceiling,
            run=run,
            journal=None if ephemeral else journal,
            look=lambda namespace: self.client.look(namespace),
        )

    @property
    def name(self) -> str:
        """The cluster's name in the fleet."""
        return self.state.name

    @property
    def private(self) -> Path:
        """A folder (0700) for keys that must be files."""
        return self._private

    @property
    def is_read_only(self) -> bool:
        """Whether this is an existing cluster on which the run cannot change anything."""
        return not self.state.made and self.ceiling < Impact.EXERCISE

    def __repr__(self) -> str:
        where = f", in namespace {self.bound_namespace}" if self.bound_namespace else ""
        return f"<Cluster {self.name}, {self.state.provider}, up to {self.ceiling}{where}>"

    @property
    def ref(self) -> ObjectRef:
        """A reference to the cluster itself, for a finding that is about no single object."""
        return ObjectRef.for_name(self.name, "Cluster")

    @cached_property
    def client(self) -> Client:
        """The administrator's API client::

            version = cluster.client.get("/version")["gitVersion"]

        Raises `UsageError` if the impact ceiling is raised without the matching uid.

        ``get`` reads any path of the API, and returns JSON as dictionaries and anything else as text.
        """
        context = kubeconfig.load(self.state.kubeconfig or None, self.state.context or None)
        client = Client(
            context.connector(self._private),
            guard=self.guard,
            private=self._private,
            who="administrator",
        )
        client.retries = self.retries
        if not self.state.made and self.ceiling > Impact.REHEARSE:
            # A context's name may point to another cluster tomorrow; its uid does not.
            expected_uid = self.state.options.get("uid")
            actual_uid = client.get("/api/v1/namespaces/kube-system")["metadata"]["uid"]
            if expected_uid != actual_uid:
                problem = f"cluster {self.name} needs its matching uid for the impact ceiling {self.ceiling}"
                remedy = f"if this is the intended cluster, add uid={actual_uid}"
                raise UsageError(problem, value=expected_uid, remedy=remedy)

        self.guard.uid = self.state.details.get("uid", "")
        return client

    @cached_property
    def kubeconfig(self) -> Path:
        """The path of a kubeconfig of this cluster, for other programs::

            env = {**os.environ, "KUBECONFIG": str(cluster.kubeconfig)}
            subprocess.run(["kubectl", "get", "nodes"], env=env, check=True)

        If the cluster outlives the run or has a lower impact ceiling, their requests pass through the guard like
        those of a test.
        """
        if self.ceiling is Impact.DISRUPT and self.guard.journal is None:
            return Path(self.state.kubeconfig)

        from pytest_k8sha.clusters.kube.api_proxy import ApiProxy

        path = self._private / nonce(f"kubeconfig-{self.name}")
        ApiProxy(self.client).write_kubeconfig(path, self.name)
        return path

    @cached_property
    def api_client(self) -> ApiClient:
        """A client for the `kubernetes` package.

        For example::

            core_api = kubernetes.client.CoreV1Api(cluster.api_client)
            nodes = core_api.list_node().items
        """
        # Certificates are enough: clusters with other credentials are reached through the proxy, which needs none.
        connect = kubeconfig.load(self.kubeconfig).connector(self._private)
        return foreign_requests.observed(connect().api_client, self.client)

    @cached_property
    def capabilities(self) -> Capabilities:
        """The capabilities of the cluster, detected once.

        For example::

            if cluster.capabilities.missing(["zones>=2"]):
                pytest.skip("needs two zones")
        """
        capabilities = probe(self.client, self.provider.capabilities(self.state), self.snapshot)
        self.guard.uid = capabilities.uid
        return capabilities

    @cached_property
    def snapshot(self) -> Snapshot:
        """A cache for read-only checks, which lists each kind only once.

        For example::

            deployments = cluster.snapshot.list("apps/v1", "Deployment")
        """
        source = UsageSource(self.state.options)
        if self.state.provider == "twin":
            source.file = Path(self.state.place, TWIN_FILE)
        return Snapshot(self.client, usage_source=source)

    @property
    def kinds(self) -> list[Kind]:
        """Every resource of the cluster, in the version that the server prefers.

        For example::

            cluster_scoped = [kind.plural for kind in cluster.kinds if not kind.namespaced]
        """
        return self.client.discovery.preferred

    def resource(self, api_version: str, kind: str) -> Resource:
        """Returns the operations on one kind, such as ``get``, ``list``, ``create``, ``patch`` and ``delete``.

        For example::

            config_maps = cluster.resource("v1", "ConfigMap")
            config_maps.create({"metadata": {"name": "flags"}}, cluster.namespace)
            config_maps.patch("flags", {"data": {"sale": "on"}}, cluster.namespace)

        Objects are plain dictionaries, and the kind can be a custom one. The operations are:

        - ``get(name, namespace)`` raises `ApiError` with the status 404 for a missing object. ``find`` returns None.
        - ``list(namespace, labels=…, fields=…)`` reads all namespaces if none is given.
        - ``create(body, namespace)``, ``replace`` and ``apply`` (server-side) return the stored object.
        - ``patch(name, patch, namespace)`` sends a merge patch. For a JSON patch, pass a list and
          ``content_type="application/json-patch+json"``.
        - ``delete(name, namespace)`` deletes in the background.
        - ``watch(namespace, timeout=30)`` yields events with ``type`` and ``object``. The first has the type
          ``RELISTED``, and the list of existing objects.

        Writes take ``dry_run=True``. A request above the impact ceiling raises `ImpactRefused`, and is not sent.
        """
        # Bundled checks ask for many kinds that a cluster lacks, and none of them appears meanwhile.
        if is_internal(sys._getframe(1)):  # noqa: SLF001 - documented, despite its name
            return self.client.resource(api_version, kind)

        resource = self._current_resource(api_version, kind)
        resource.on_write = self._note_if_own
        return resource

    def _current_resource(self, api_version: str, kind: str) -> Resource:
        """Like `Client.resource`, also for a kind that was defined after discovery was read."""
        with suppress(KindNotServed):
            return self.client.resource(api_version, kind)

        self.await_kinds(self._definitions_of({"apiVersion": api_version, "kind": kind}))
        return self.client.resource(api_version, kind)

    @cached_property
    def faults(self) -> JournalledFaults:
        """The provider's faults on nodes and on the control plane. The caller undoes them::

            cluster.faults.freeze("kube-scheduler")
            try:
                cluster.scale("deployment/shop", 3, timeout=0)
            finally:
                cluster.faults.heal()

        If the cluster outlives the run, each fault is journalled before injection. Raises `NotEvaluated` if the
        provider injects none, or the impact ceiling is below *disrupt*.
        """
        faults = self.provider.faults(self.state)
        if faults is None:
            raise NotEvaluated(
                f"the provider {self.state.provider} of cluster {self.name} injects no faults"
            )

        if self.ceiling < Impact.DISRUPT:
            raise NotEvaluated(
                f"the impact ceiling of {self.name} is {self.ceiling}; faults need disrupt"
            )

        return JournalledFaults(self.name, faults, self.guard.journal, self.injected_faults)

    @cached_property
    def injected_faults(self) -> list[InjectedFault]:
        """The faults that this process has injected, and what they hit. A measurement needs one during its block.

        :meta private:
        """
        return []

    @cached_property
    def etcd(self) -> Etcd:
        """The members of the cluster's etcd, each queried directly. Members count from 0::

            assert cluster.etcd.healthy(0)

        Raises `NotEvaluated` if the provider cannot reach them.
        """
        from pytest_k8sha.clusters.kube.etcd import Etcd

        access = self.provider.etcd(self.state)
        if access is None:
            raise NotEvaluated(
                f"the provider {self.state.provider} of cluster {self.name} cannot reach etcd"
            )
        return Etcd(access, self.ceiling)

    @cached_property
    def storage(self) -> Storage:
        """The cluster's etcd, whose data can be replaced. A replacement is journalled like a fault.

        Raises `NotEvaluated` if the provider does not support it, on a cluster that k8sha did not create, and below the
        impact ceiling *disrupt*: a restore discards everything written since the snapshot.
        """
        # A plugin's provider may predate this method.
        find = getattr(self.provider, "storage", None)
        storage: Storage | None = find(self.state) if find else None
        if storage is None:
            raise NotEvaluated(
                f"the provider {self.state.provider} of cluster {self.name} cannot replace etcd data"
            )

        if not self.state.made or self.ceiling < Impact.DISRUPT:
            origin = "was created by k8sha" if self.state.made else "was not created by k8sha"
            raise NotEvaluated(
                f"cluster {self.name} {origin} and has the impact ceiling {self.ceiling}; "
                "a restore needs a cluster that k8sha created, with the ceiling disrupt"
            )
        if not self.guard.journal:
            return storage

        return JournalledStorage(self.name, storage, self.guard.journal)

    def user(self, name: str, groups: tuple[str, ...] = ()) -> Client:
        """Returns a client that acts as a user with these groups::

            alice = cluster.user("alice", groups=("shop-team",))
            assert alice.answer("/api/v1/secrets").status == 403

        It has a real client certificate, signed by the provider's CA if it has one, else through a
        CertificateSigningRequest. It impersonates the user if the impact ceiling allows no certificate, or if the
        cluster does not sign it.
        """
        issuer: Issuer | None = self.provider.issuer(self.state)
        if issuer is not None:
            certificate, key = issuer.issue(name, groups)
            return self.client.with_certificate(certificate, key, who=name)

        if (
            self.ceiling >= Impact.EXERCISE
            and self._has_signer
            and "can:approve" in self.capabilities.known
        ):
            try:
                certificate, key = self._request_certificate(name, groups)
                return self.client.with_certificate(certificate, key, who=name)
            except WaitTimeout:
                self._has_signer = False  # so that the next user does not wait again

        # Users of a real cluster are always in this group; impersonation does not add it.
        return self.client.impersonate(name, (*groups, "system:authenticated"))

    def service_account(self, name: str, namespace: str) -> Client:
        """Returns a client that acts as a service account::

            pod_identity = cluster.service_account("default", cluster.namespace)
            assert pod_identity.answer("/api/v1/secrets").status == 403

        It has a real token, valid for one hour. It impersonates the service account if the impact ceiling is below
        *exercise*.
        """
        username = f"system:serviceaccount:{namespace}:{name}"
        if self.ceiling < Impact.EXERCISE:
            groups = (
                "system:serviceaccounts",
                f"system:serviceaccounts:{namespace}",
                "system:authenticated",
            )
            return self.client.impersonate(username, groups)

        answer = self.client.request(
            "POST",
            f"/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token",
            body={
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenRequest",
                "spec": dict(TOKEN_SPEC),
            },
        )
        return self.client.with_token(answer["status"]["token"], who=username)

    @cached_property
    def node_images(self) -> NodeImages:
        """The images that this process copies to the nodes."""
        return NodeImages(self.provider, self.state, self.ceiling)

    def load_image(self, image: str, build: str | Path | None = None) -> None:
        """Copies an image from the local container engine to the nodes::

            cluster.load_image("shop:test", build="shop")

        With ``build`` it is first built from the Dockerfile in that folder. Images that a manifest names are copied
        automatically when it is applied.

        The terminal shows a line for each image that is copied, except from the workers of pytest-xdist.
        """
        self.node_images.load(image, Path(build) if build else None)

    def apply(
        self,
        manifests: Source | Iterable[Source],
        namespace: str = "",
        *,
        images: Mapping[str, str] | None = None,
        **values: Any,
    ) -> list[Object]:
        """Applies dictionaries, files, folders, kustomizations and Helm charts, and returns the objects::

            objects = cluster.apply("shop.yaml", images={"shop": "shop:test"})

        It uses server-side apply, and each object is labelled and journalled. Dictionaries are applied in the given
        order. Paths are relative to the calling file, or to the working directory. An object without a namespace
        gets ``namespace``, else the test's, else ``default``.

        ``images`` overrides container images; ``values`` fill ``${name}`` in files, and are the values of a chart.
        An image that the manifests name and the local engine has is copied to the nodes first. Before it applies a
        custom resource, it waits until a CustomResourceDefinition among the objects is served.

        Raises `FileProblems` before anything is sent, `ApiError` for the first rejected object, and `WaitTimeout`
        if a new kind is not served in time. A misspelt argument, or an object without a name, raises `UsageError`. Any
        other unused value gives a warning, and so do manifests without an object.

        After the test, the new objects in its namespace and in those of tenants are deleted. Others stay until the run
        ends. Changes to objects that already existed are kept, except in the namespaces of tenants.

        A placeholder gives a string, except in the replicas, ports, seconds and similar integer fields of built-in
        kinds. A ``${…}`` without a value stays as it is. An entry of ``images`` that no container has is an error.

        A chart is rendered, not installed as a release. Its install hooks are applied as ordinary objects, and other
        hooks are skipped. ``.Capabilities`` has the cluster's version and APIs, the chart's own CRDs, and the built-in
        API versions of ``helm template``; ``lookup`` returns nothing. The release is named after the chart's folder.
        For a package, or a folder name that is not a DNS label, it has the name in ``Chart.yaml``.

        It does not wait for pods. The next check, traffic or fault of the test waits for the applied Deployments,
        StatefulSets, DaemonSets, ReplicaSets and pods, and for the routing of their Services: up to two minutes, or
        40 s before checks without a fault. That wait happens once, and ends early for a workload that is deleted,
        paused or certain not to start. A workload that is not ready is named in the log, in the report under *Tables*,
        and in the message of a check that does not pass.
        """
        frame = sys._getframe(1)  # noqa: SLF001 - relative paths start at the caller's file
        caller = Path(frame.f_code.co_filename).parent
        release_namespace = partial(self._default_namespace, namespace)
        objects = read(
            manifests,
            folders=[caller, Path.cwd()],
            namespace=release_namespace,
            values=values,
            client=self.client,
            check_arguments=not is_internal(frame),
        )
        if images:
            objects = replaced(objects, images)
        return self._apply(objects, namespace)

    def _default_namespace(self, explicit: str) -> str:
        if explicit:
            return explicit
        return self.namespace if self.test_namespace or self.bound_namespace else "default"

    def _apply(self, manifests: list[dict[str, Any]], namespace: str) -> list[Object]:
        require_names(manifests)
        self.node_images.load_named(manifests)
        applied: list[Object] = []
        for manifest in manifests:
            target = self._current_resource(manifest["apiVersion"], manifest["kind"])
            explicit = manifest["metadata"].get("namespace") or namespace
            object_namespace = self._default_namespace(explicit) if target.kind.namespaced else ""
            self._before_apply(target, manifest["metadata"].get("name", ""), object_namespace)

            applied.append(target.apply(manifest, object_namespace))
            if object_namespace and self.test_namespace:
                self.note_namespace(object_namespace)
                self.applied_objects.add(applied[-1])

        self.snapshot.forget()
        return applied

    def _definitions_of(self, manifest: Mapping[str, Any]) -> list[Object]:
        """Returns the CustomResourceDefinition of an object's kind. It may have just been created: by these manifests,
        earlier ones, or another program."""
        kind = (group_of(manifest), manifest["kind"])
        with ApiError.suppress(403), suppress(KindNotServed):
            definitions = self.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
            matching = [crd for crd in definitions.list() if _defined_kind(crd) == kind]
            return list(filter(defines_served_kind, matching))
        return []

    def await_kinds(self, definitions: Iterable[Mapping[str, Any]], timeout: float = 60.0) -> None:
        """Waits until the kinds of these CustomResourceDefinitions are served, which can take a moment::

            definitions = cluster.apply("crd.yaml")
            cluster.await_kinds(definitions)

        ``timeout`` is in seconds. Raises `WaitTimeout`.
        """
        new_kinds = {_defined_kind(definition) for definition in definitions}

        def served() -> bool:
            self.client.discovery.forget()
            return new_kinds <= {(kind.group, kind.kind) for kind in self.kinds}

        eventually(served, what="the new kinds are served", timeout=timeout)

    def create_namespace(
        self, prefix: str = "k8sha", labels: Mapping[str, str] | None = None, *, name: str = ""
    ) -> str:
        """Creates a namespace for the run, waits until pods can be created in it, and returns its name::

            staging = cluster.create_namespace("staging", labels={"team": "shop"})
            cluster.apply("shop.yaml", staging)

        Unless ``name`` is given, the name is ``prefix`` with a random suffix.
        """
        name = name or nonce(prefix)
        body = {"metadata": {"name": name, "labels": dict(labels or {})}}
        self.resource("v1", "Namespace").create(body)
        self.await_namespace(name)
        return name

    def announce_namespaces(self, names: Iterable[str]) -> None:
        """Journals namespaces that a controller is about to create for this run, so that they are cleaned up::

            name = nonce("team")
            cluster.announce_namespaces([name])

        Call `claim_namespace` once each of them exists.
        """
        if self.guard.journal:
            paths = [
                {"path": f"/api/v1/namespaces/{name}", "kind": "Namespace", "generate": ""}
                for name in names
            ]
            shared = {"cluster": self.name, "uid": self.guard.uid}
            self.guard.journal.intents("object", [{**shared, **entry} for entry in paths])

    def claim_namespace(self, name: str) -> None:
        """Labels a namespace that was created for this run, so that all its processes treat it as their own.

        For example::

            name = nonce("team")
            cluster.announce_namespaces([name])
            cluster.kubectl("create", "namespace", name)  # or a controller creates it
            cluster.claim_namespace(name)
        """
        self.guard.claim(name)
        self.resource("v1", "Namespace").patch(name, {"metadata": {"labels": self.run.labels}})

    def await_namespace(self, name: str) -> None:
        """Waits until pods can run in a new namespace::

            name = nonce("team")
            cluster.kubectl("create", "namespace", name)
            cluster.await_namespace(name)

        By then the controller manager has created the default service account, and the ConfigMap that is mounted
        with every token.
        """
        for kind, default in (("ServiceAccount", "default"), ("ConfigMap", "kube-root-ca.crt")):
            read = partial(self.resource("v1", kind).get, default, name)
            eventually(
                read, what=f"the {kind} {default} of {name} exists", timeout=120, interval=0.05
            )

    def delete_namespace(self, name: str, *, wait: bool = True) -> None:
        """Deletes a namespace of the run, and by default waits until it is gone::

            name = cluster.create_namespace()
            cluster.delete_namespace(name)

        Raises `EnvironmentFailure` with the remaining resources if it is stuck. Refuses a namespace that the run
        did not create, whatever the ceiling.
        """
        if not self.guard.owns(name):
            raise UsageError(
                "this namespace was not created by the run and will not be deleted", value=name
            )

        namespaces = self.resource("v1", "Namespace")
        namespaces.delete(name, missing_ok=True)
        if not wait:
            return

        try:
            eventually(
                lambda: namespaces.find(name) is None,
                what=f"namespace {name} is gone",
                timeout=NAMESPACE_DEADLINE,
                describe=lambda _: "it still exists",
            )
        except WaitTimeout as error:
            problem = f"namespace {name} is stuck after {error.waited:.0f} s: {self.deletion_blockers(name)}"
            remedy = "remove the finalizers named here if their controller is gone"
            raise EnvironmentFailure(problem, remedy=remedy) from error

    def deletion_blockers(self, namespace: str) -> str:
        """Returns what blocks the deletion of a namespace, from its status conditions.

        For example::

            name = cluster.create_namespace()
            cluster.delete_namespace(name, wait=False)
            print(cluster.deletion_blockers(name))
        """
        namespace_object = self.resource("v1", "Namespace").find(namespace) or {}
        messages = [c.get("message", "") for c in true_conditions(namespace_object)]
        if any(messages):
            return "; ".join(filter(None, messages))

        finalizers = namespace_object.get("spec", {}).get("finalizers")
        return f"finalizers {finalizers}"

    def certificate(self, secret: str, host: str, *further_hosts: str, namespace: str = "") -> Path:
        """Applies a TLS Secret for these host names, and returns the file of the run's own CA, which signed it.

        For example::

            ca = cluster.certificate("shop-tls", "shop.test")
            trusting = ssl.create_default_context(cafile=ca)
        """
        from pytest_k8sha.clusters.providers.local import certs

        with FileLock(self.private / "test-ca.lock", timeout=SETUP_DEADLINE):
            if not (self.private / "test-ca.crt").exists():
                certs.write(self.private, "test-ca", certs.Authority.create("pytest-k8sha").pair)

        pair = certs.Authority.load(self.private, "test-ca").issue(
            host[:64], hosts=(host, *further_hosts)
        )
        body = {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": secret},
            "type": "kubernetes.io/tls",
        }
        body["stringData"] = {"tls.crt": pair.cert, "tls.key": pair.key}
        self.client.resource("v1", "Secret").apply(body, namespace or self.namespace)
        return self.private / "test-ca.crt"

    def connect(self, other: Self) -> None:
        """Lets the pods of two kind clusters reach each other by their addresses, until a node restarts.

        For example::

            cluster = fleet["east"]
            cluster.connect(fleet["west"])
        """
        supported = isinstance(self.provider, SupportsConnect)
        for cluster in (self, other):
            if (
                not supported
                or cluster.state.provider != self.state.provider
                or not cluster.state.made
            ):
                raise UsageError(
                    "only kind clusters that k8sha created can be connected", value=cluster.name
                )

            if cluster.ceiling < Impact.EXERCISE:
                raise ImpactRefused(
                    f"`connect` has the impact exercise, above the ceiling of {cluster.name}"
                )

        first, second = (cluster.client.resource("v1", "Node").list() for cluster in (self, other))
        cast("SupportsConnect", self.provider).connect(self.state, first, second)

    def _request_certificate(self, user: str, groups: tuple[str, ...]) -> tuple[str, str]:
        """Returns a certificate and its key, from a CertificateSigningRequest that the administrator approves."""
        from pytest_k8sha.clusters.kube.auth.csr import signing_request

        key, request = signing_request(user, groups)
        csrs = self.resource("certificates.k8s.io/v1", "CertificateSigningRequest")
        spec = {
            "request": base64.b64encode(request.encode()).decode(),
            "signerName": "kubernetes.io/kube-apiserver-client",
            "expirationSeconds": HOUR,
            "usages": ["client auth"],
        }
        csr = csrs.create({"metadata": {"name": nonce("k8sha-user")}, "spec": spec})
        name = csr["metadata"]["name"]
        try:
            condition = {
                "type": "Approved",
                "status": "True",
                "reason": "k8sha",
                "message": f"run {self.run.id}",
            }
            csrs.replace({**csr, "status": {"conditions": [condition]}}, subresource="approval")
            signed = eventually(
                lambda: csrs.get(name).get("status", {}).get("certificate", ""),
                what=f"the certificate of {user} is signed",
            )
        finally:
            csrs.delete(name)

        return base64.b64decode(signed).decode(), key


def _defined_kind(definition: Mapping[str, Any]) -> tuple[str, str]:
    """Returns the API group and the kind of a CustomResourceDefinition."""
    return definition["spec"]["group"], definition["spec"]["names"]["kind"]

"""Implements the fixtures of a single test: `namespace`, `apply`, `diagnostics`."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.spec import ClusterSpec
from pytest_k8sha.clusters.verbs.apply_arguments import require_names
from pytest_k8sha.clusters.verbs.images import replaced
from pytest_k8sha.clusters.verbs.sources import Source, read
from pytest_k8sha.core.errors import ApiError, ImpactRefused, K8shaError, NotEvaluated
from pytest_k8sha.core.model import LABEL_RUN, Impact, ObjectRef, Verdict, nonce
from pytest_k8sha.models.diagnosis.failure_state import diagnostics
from pytest_k8sha.plugin.item_state import Case, case_of

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.running_test import RunningTest
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.target import Target
    from pytest_k8sha.models.tenants.tenant import Tenant
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def fresh_namespace(
    session: Session, cluster: ConnectedCluster, item: Any, name: str = ""
) -> Iterator[str]:
    """Yields a namespace for one test. Raises `NotEvaluated` if the impact ceiling does not allow one."""
    if cluster.ceiling < Impact.EXERCISE:
        problem = f"needs a namespace of its own, but the impact ceiling of {cluster.name} is {cluster.ceiling}"
        raise NotEvaluated(problem)

    try:
        name = cluster.create_namespace("k8sha-test", name=name)
    except ApiError as error:
        if error.status != 409:
            raise
        # The fleet has this cluster under two names, whose objects must stay apart.
        name = cluster.create_namespace("k8sha-test")

    case = case_of(item) if item else None
    if case and case.cluster in {"", cluster.name}:
        case.namespaces.append(name)
    if case and case.spec is None and case.cluster != cluster.name:
        case.used.setdefault(cluster.name, {})[name] = None

    yield name
    try:
        cluster.delete_namespace(name, wait=False)
    except K8shaError as error:
        session.leave(f"namespace {name}", cluster.name, error)


def further_cluster(session: Session, beside: str) -> Iterator[Cluster]:
    """Yields an additional, sealed local cluster for a cluster of the fleet, and deletes it afterwards."""
    name = nonce(f"{beside[:14]}-new")
    provisioner = ClusterProvisioner(session.settings, session.registry, session.progress)
    order = ClusterSpec.model_validate({"provider": "local", "nodes": 1, "sealed": True})
    state = provisioner.further(session.folder, name, order)
    provider = session.registry.get(state.provider)
    try:
        yield Cluster(state, provider, run=session.folder.run, private=session.folder.private)
    finally:
        try:
            provider.delete(state)
        except (K8shaError, OSError) as error:
            session.leave("cluster", name, error)


class Applier:
    """Applies manifests for one test; the value of the fixture `apply`.

    The objects that it created are deleted after the test. Changes to existing objects are not reverted.

    For example::

        objects = apply("k8s/", images={"registry.example.com/shop": "shop:dev"})
        cluster.wait(objects[0])
    """

    def __init__(self, session: Session, cluster: Cluster, request: pytest.FixtureRequest) -> None:
        self._session = session
        self._cluster = cluster
        self._request = request
        self._made: list[ObjectRef] = []
        """The objects to delete after the test, in the order of their creation."""

    def __call__(
        self,
        what: Source | Iterable[Source],
        namespace: str = "",
        *,
        images: Mapping[str, str] | None = None,
        **values: Any,
    ) -> list[Object]:
        """Like `pytest_k8sha.Cluster.apply`. Paths are relative to the test file, else to the rootdir.

        Raises `FileProblems` before anything is sent, `ApiError` for the first object that the server rejects, and
        `NotEvaluated` if the impact ceiling is too low.
        """
        if isinstance(images, str):  # the value of a placeholder with this name
            images, values = None, {**values, "images": images}

        results: list[Object] = []
        caller = Path(sys._getframe(1).f_code.co_filename).parent  # noqa: SLF001 - relative paths start at the caller's file

        def own_namespace() -> str:
            return namespace or str(self._request.getfixturevalue("namespace"))

        folders = [self._request.path.parent, caller, self._request.config.rootpath]
        documents = read(
            what,
            folders=folders,
            namespace=own_namespace,
            values=values,
            client=self._cluster.client,
            check_arguments=True,
        )
        require_names(documents)
        objects = manifests.in_order(documents)
        if images:
            objects = replaced(objects, images)

        # For all objects at once, so that the progress lines know the total.
        self._cluster.node_images.load_named(objects)

        for manifest in objects:
            object_namespace = namespace or manifest["metadata"].get("namespace", "")
            if not object_namespace and self._namespaced(manifest):
                object_namespace = own_namespace()

            try:
                applied = self._cluster.apply([manifest], object_namespace)
            except ImpactRefused as error:
                raise NotEvaluated(str(error)) from error

            results += applied
            self._made += [ObjectRef.of(o) for o in applied if self._ours(o)]
        return results

    def _outside_namespaces(self) -> list[Object]:
        """Returns the current state of its objects that no namespace of the run contains."""
        namespaces = self._cluster.guard.namespaces
        found = [
            self._cluster.resource(ref.api_version, ref.kind).find(ref.name, ref.namespace)
            for ref in self._made
            if ref.namespace not in namespaces
        ]
        return list(filter(None, found))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        namespaces = self._cluster.guard.namespaces
        for ref in reversed(self._made):
            if ref.namespace and ref.namespace in namespaces:
                continue  # deleted with its namespace

            try:
                with ApiError.suppress(404):
                    self._cluster.resource(ref.api_version, ref.kind).delete(
                        ref.name, ref.namespace
                    )
            except K8shaError as error:
                self._session.leave(str(ref), self._cluster.name, error)

    def _namespaced(self, manifest: Mapping[str, Any]) -> bool:
        try:
            return self._cluster.client.discovery.find(
                manifest["apiVersion"], manifest["kind"]
            ).namespaced
        except NotEvaluated:
            return False  # a CRD in the same set may define the kind; the server decides

    def _ours(self, obj: Mapping[str, Any]) -> bool:
        """Whether an object has the label of this run."""
        return bool((obj["metadata"].get("labels") or {}).get(LABEL_RUN) == self._cluster.run.id)


def prober(
    session: Session, test: RunningTest, request: pytest.FixtureRequest
) -> Callable[..., Probe]:
    """Returns `pytest_k8sha.availability` with the run's journal and a sample file next to the record. In a test that
    uses the fixture `chaos`, the marker's objective is the default."""
    from pytest_k8sha.experiments.traffic.enforced_probe import availability

    def start(target: str | Target | Callable[[], object], **options: Any) -> Probe:
        options.setdefault("samples", test.new_sample_file())
        if "chaos" in request.fixturenames:
            options.setdefault("objective", request.getfixturevalue("chaos").objective)

        return availability(target, journal=session.folder.journal, **options)

    return start


class Diagnostics:
    """Collects the state of namespaces as text by section; the value of the fixture `diagnostics`.

    For example::

        own = diagnostics()  # the namespaces of the test
        system = diagnostics("kube-system")
    """

    def __init__(self, cluster: Cluster, item: Any) -> None:
        self._cluster = cluster
        self._item = item

    def __call__(self, *namespaces: str) -> dict[str, list[str]]:
        case = case_of(self._item)
        return diagnostics.collect(self._cluster, namespaces or _namespaces(case)).data


def examine(session: Session, case: Case) -> diagnostics.Diagnosis | None:
    """Collects the cluster's state after a check failed. Returns None if it cannot be read."""
    findings = [f for f in case.judge.findings if f.verdict is Verdict.FAILED]
    personas = [persona for tenant in _tenants(case) for persona in tenant.personas.values()]
    forwarded = case.forwarded.get(case.cluster, [])
    try:
        cluster = session.fleet[case.cluster]
        return diagnostics.collect(
            cluster, _namespaces(case), findings=findings, personas=personas, forwarded=forwarded
        )
    except K8shaError:
        return None


def examine_fleet(session: Session, case: Case) -> dict[str, diagnostics.Diagnosis]:
    """Like `examine`, but for each cluster that a test has used through the fleet."""
    diagnoses = {}
    for name in dict.fromkeys([*case.used, *case.forwarded]):
        if name == case.cluster or name not in session.fleet:
            continue

        if case.spec is None:  # a check may stop a cluster on purpose
            session.suspect(name)
        if not session.dead(name):
            forwarded = case.forwarded.get(name, [])
            diagnoses[name] = diagnostics.collect(
                session.fleet[name], case.namespaces_on(name), forwarded=forwarded
            )
    return diagnoses


def _namespaces(case: Case | None) -> list[str]:
    """Returns the namespaces of a test and of its tenants."""
    if case is None:
        return []
    of_tenants = [name for tenant in _tenants(case) for name in tenant.namespaces]
    return list(dict.fromkeys([*case.namespaces_on(case.cluster), *of_tenants]))


def _tenants(case: Case) -> list[Tenant]:
    """Returns the tenants that a test got through the fixtures ``tenants``, ``tenant`` and ``neighbour``."""
    funcargs: Mapping[str, Any] = getattr(case.item, "funcargs", {})
    tenants = (*funcargs.get("tenants", ()), funcargs.get("tenant"), funcargs.get("neighbour"))
    return list(dict.fromkeys(tenant for tenant in tenants if tenant is not None))

"""What the methods of `Cluster` share: the test's namespace, and how a reference is resolved."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

from pytest_k8sha.clusters.kube import simulated_nodes
from pytest_k8sha.clusters.verbs.applied import AppliedObjects
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.clusters.verbs.routing import Routing
from pytest_k8sha.core.errors import NodesSimulated, UsageError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Impact

if TYPE_CHECKING:
    from pytest_k8sha.clusters.capabilities import Capabilities
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.clusters.verbs.node_images import NodeImages
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.assertions.answers import ReachResult, YesOrNo
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.safety.guard import Guard

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


def no_test_error() -> UsageError:
    """Returns the error for a method that needs a test, on a cluster that no fixture has provided."""
    return UsageError(
        "no test is running", remedy="take the cluster from the fixture `cluster` or `fleet`"
    )


class VerbsBase:
    """The attributes of `Cluster` that its methods use."""

    # The results of `in_namespace` share one `__dict__` with their cluster. Only the namespace is kept outside it.
    __slots__ = ("__dict__", "__weakref__", "_bound_namespace")
    _bound_namespace: str

    ceiling: Impact
    guard: Guard
    test_namespace: Callable[[], str] | None = None
    """Returns the namespace of the running test, which is created on first use."""
    fixture_namespaces: Sequence[str] = ()
    """The namespaces of the active fixtures that outlive a test."""
    deleted_in_teardown: Collection[tuple[str, str, str]] = ()
    """The kind, namespace and name of the objects that were deleted before the fixtures' own cleanup."""

    if TYPE_CHECKING:

        @property
        def name(self) -> str: ...

        @property
        def client(self) -> Client: ...

        @property
        def kubeconfig(self) -> Path: ...

        @property
        def node_images(self) -> NodeImages: ...

        @property
        def capabilities(self) -> Capabilities: ...

        def await_kinds(self, definitions: Iterable[Object]) -> None: ...

    @property
    def namespace(self) -> str:
        """The default namespace of the methods: that of `in_namespace`, or else the test's own, as the fixture
        `namespace` gives it. Raises `UsageError` if there is neither."""
        if self.bound_namespace:
            return self.bound_namespace
        if self.test_namespace is None:
            raise UsageError(
                "no test is running, so there is no default namespace", remedy="give namespace=…"
            )
        return self.test_namespace()

    @property
    def bound_namespace(self) -> str:
        """The namespace of `in_namespace`; empty for a cluster that is bound to none.

        :meta private:
        """
        return getattr(self, "_bound_namespace", "")

    def in_namespace(self, name: str = "") -> Self:
        """Returns this cluster with ``name`` as the default namespace of all its methods::

            @pytest.fixture(scope="module")
            def shop(cluster):
                cluster.apply("shop.yaml")
                return cluster.in_namespace()

        Without ``name``, it keeps the present default, which in a fixture is the fixture's own namespace. A call of
        the result acts like one with ``namespace=name``, and the functions of `writes` and of faults get the result
        as their cluster. It neither creates nor deletes the namespace.

        Everything else is shared with this cluster, such as the client, the impact ceiling and the running faults.
        To tell whether two objects stand for one cluster, compare their ``name``.
        """
        if not isinstance(name, str):
            raise UsageError("in_namespace takes the name of a namespace", value=name)

        bound = object.__new__(type(self))
        bound.__dict__ = self.__dict__
        bound._bound_namespace = name or self.namespace
        return bound

    # `pytest_k8sha.Cluster` overrides the next methods for the running test. Without one, there is nothing to do.

    def await_applied(self) -> str:
        """Waits for the workloads that the running test has applied, and describes those that did not become ready."""
        return ""

    def await_before_forward(self, timeout: float) -> None:
        """Waits up to the given seconds for the workloads that the running test and its fixtures have applied."""

    def note_namespace(self, namespace: str) -> None:
        """Called with each namespace of the run that a verb uses, and any other that objects are applied to."""

    def note_forward(self, pod: Object) -> None:
        """Called with each pod that a port is forwarded to, also from other threads."""

    def _note_result(self, result: YesOrNo) -> None:
        """Called with each result of `Persona.may`."""

    def _before_apply(self, resource: Resource, name: str, namespace: str) -> None:
        """Called before each object is applied."""

    def _probe_reach(
        self,
        source: Any,
        target: Reference,
        namespace: str,
        *,
        port: int | str,
        timeout: float,
    ) -> ReachResult:
        """Opens connections from ``source``, which is a tenant or a reference to a workload."""
        del source, target, namespace, port, timeout
        raise no_test_error()

    @cached_property
    def applied_objects(self) -> AppliedObjects:
        """What was applied, and has not been waited for."""
        return AppliedObjects()

    @cached_property
    def _routing(self) -> Routing:
        # Reading a node's rules runs a command in kube-system, which nobody expects of a test on a shared cluster.
        is_kind = "kind_nodes" in self.capabilities.counts
        return Routing(self.client, reads_nodes=is_kind and self.ceiling is Impact.DISRUPT)

    def _await_routing(self, objects: Iterable[Object], timeout: float) -> None:
        """Waits until the Services of these objects route to their ready pods. Simulated nodes route nothing."""
        if not self.capabilities.missing(["nodes:real"]):
            self._routing.await_for(objects, timeout)

    def _target(self, reference: Reference, namespace: str) -> ObjectName:
        """Resolves a reference, by default in the test's namespace, and reports a namespace of the
        run as used.
        """
        target = ObjectName.parse(self.client, reference, namespace)
        if not target.namespace and target.namespaced:
            target = ObjectName.parse(self.client, reference, self.namespace)
            others = [name for name in self.fixture_namespaces if name != target.namespace]
            target = replace(target, fixture_namespaces=tuple(others))

        self._note_if_own(target.namespace)
        return target

    def _note_if_own(self, namespace: str) -> None:
        # `owns` may send a request, so ask it only about namespaces that any worker of the run may have created.
        may_be_ours = namespace in self.guard.namespaces or namespace.startswith("k8sha-")
        if self.test_namespace and may_be_ours and self.guard.owns(namespace):
            self.note_namespace(namespace)

    def require_real_pods(self, verb: str) -> None:
        """Raises `NodesSimulated` if no pod runs on this cluster. ``verb`` names the caller in the message.

        For example::

            cluster.require_real_pods("load_test")
        """
        if self.capabilities.missing(["nodes:real"]):
            problem = (
                f"`{verb}` needs pods that run, and the nodes of cluster {self.name} are simulated"
            )
            raise NodesSimulated(problem, remedy=simulated_nodes.REMEDY)

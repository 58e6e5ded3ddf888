"""What the methods of `Cluster` share: the test's namespace, and how a reference is resolved."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from pytest_k8sha.clusters.kube import simulated_nodes
from pytest_k8sha.clusters.verbs.applied import AppliedObjects
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.core.errors import NodesSimulated, UsageError
from pytest_k8sha.core.lazy import cached_property

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.verbs.node_images import NodeImages
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.core.safety.guard import Guard

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here


class _Capabilities(Protocol):
    def missing(self, requires: Iterable[str]) -> list[str]: ...


class VerbsBase:
    """The attributes of `Cluster` that its methods use."""

    ceiling: Impact
    guard: Guard
    test_namespace: Callable[[], str] | None = None
    """Returns the namespace of the running test, which is created on first use."""
    note_namespace: Callable[[str], None] | None = None
    """Called with each namespace of the run that a verb uses, and any other that objects are applied to."""
    note_forward: Callable[[Object], None] = staticmethod(lambda _: None)
    """Called with each pod that a port is forwarded to, also from other threads."""
    await_before_forward: Callable[[float], None] = staticmethod(lambda _: None)
    """Waits up to the given seconds for the workloads that the running test and its fixtures have applied."""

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
        def capabilities(self) -> _Capabilities: ...

    @property
    def namespace(self) -> str:
        """The test's own namespace, as the fixture `namespace` gives it. Raises `UsageError` outside of a test."""
        if self.test_namespace is None:
            raise UsageError(
                "no test is running, so there is no default namespace", remedy="give namespace=…"
            )
        return self.test_namespace()

    @cached_property
    def applied_objects(self) -> AppliedObjects:
        """What was applied, and has not been waited for."""
        return AppliedObjects()

    def _target(self, reference: Reference, namespace: str) -> ObjectName:
        """Resolves a reference, by default in the test's namespace, and reports a namespace of the
        run as used.
        """
        target = ObjectName.parse(self.client, reference, namespace)
        if not target.namespace and target.namespaced:
            target = ObjectName.parse(self.client, reference, self.namespace)

        # `owns` may send a request, so ask it only about namespaces that any worker of the run may have created.
        where = target.namespace
        may_be_ours = where in self.guard.namespaces or where.startswith("k8sha-")
        if self.note_namespace and may_be_ours and self.guard.owns(where):
            self.note_namespace(where)
        return target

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

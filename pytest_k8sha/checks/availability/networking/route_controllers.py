"""Finds the Ingresses and Gateways that nothing serves, because their controller is absent or ignores them.

One that is deleted, scaled to zero or limited to other namespaces reports no fault, and the status that it wrote stays.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking import watched_namespaces
from pytest_k8sha.clusters.dependencies.controllers import Controllers
from pytest_k8sha.clusters.dependencies.routes import route_references
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.containers import long_running
from pytest_k8sha.core.kubernetes.endpoints import serving_pods
from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.kubernetes.objects import (
    annotations_of,
    labels_of,
    name_of,
    namespace_of,
)
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.rollouts import replica_counts
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.routes import ingress_classes
from pytest_k8sha.models.routes.route_apis import UNCONFIRMED
from pytest_k8sha.models.workloads.workload import KINDS

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

CODE = "no-ingress-controller"

_EXTERNAL = "external"
"""The value of the annotation `ingress_classes.SERVICE` for a controller that runs outside the cluster."""
_NAME_IT = (
    f"name the controller's Service in the annotation {ingress_classes.SERVICE} of the class or of this object, as "
    f"NAMESPACE/NAME, or as {_EXTERNAL} if it runs outside the cluster"
)
_GUEST_NODE = "vcluster.loft.sh/fake-node"
"""The label of a guest cluster's nodes. A guest shows neither its host's workloads nor, by default, its classes."""
_RELEASE_LABELS = ("app.kubernetes.io/name", "app.kubernetes.io/instance")


@dataclass(frozen=True, kw_only=True)
class ServedObject:
    """An Ingress or a Gateway, and what identifies its controller."""

    obj: Object
    routes: Sequence[Object]
    class_object: Object | None
    controller: str = ""
    """The name of the controller in its class."""
    other_controllers: frozenset[str] = frozenset()
    """Those of the other classes."""
    labels: Mapping[str, str] = field(default_factory=dict)
    """The labels of the controller's pods, if it is known to run in the cluster. The first names the program."""
    sign_of_absence: str = ""
    """What the objects themselves show, such as a missing class. It counts only if no controller is found."""


@dataclass(frozen=True)
class _Program:
    """A workload, or a pod without a built-in one."""

    obj: Object
    template: Object
    should_run: bool

    @cached_property
    def settings(self) -> set[str]:
        """The values of its flags and variables."""
        values: set[str] = set()
        for container in long_running(self.template["spec"]):
            values.update(flag.value for flag in parse_flags(command_line(container)))
            values.update(variable.get("value", "") for variable in container.get("env") or ())
        return values - {""}

    def resembles(self, name: str) -> bool:
        """Whether its name, namespace or an image has each word of a program's name."""
        images = [item.get("image", "") for item in long_running(self.template["spec"])]
        texts = (name_of(self.obj), namespace_of(self.obj), *images)
        return any(_words(name) <= _words(text) for text in texts)


class RouteControllers:
    """Judges the controllers of one cluster. ``objects`` lists a kind in all namespaces, by API group and name."""

    def __init__(self, objects: Callable[[str, str], list[Object]]) -> None:
        self._objects = objects
        self._found: dict[tuple[str, str], list[_Program]] = {}

    def added_to(
        self, findings: Iterable[Finding], served: Iterable[ServedObject]
    ) -> list[Finding]:
        """Returns ``findings`` and those about the controllers. An object that nothing serves no longer passes."""
        try:
            own = [finding for finding in map(self._judge, served) if finding is not None]
        except ApiError as error:
            if error.status != 403:
                raise
            own = [Finding.skipped("the controllers of routes", str(error), code=UNCONFIRMED)]

        failed = {finding.subject for finding in own if finding.is_failed}
        return [*(f for f in findings if not (f.is_passed and f.subject in failed)), *own]

    def of_ingresses(self, selected: Iterable[Object]) -> Iterator[ServedObject]:
        classes = {name_of(obj): obj for obj in self._objects("networking.k8s.io", "IngressClass")}
        controllers = ingress_classes.Controllers(classes).names
        for ingress in selected:
            class_object = ingress_classes.class_of(ingress, classes)
            controller = ingress_classes.controller_of(ingress, classes)
            named = ingress["spec"].get("ingressClassName", "")
            # Some controllers serve the class that a flag names, without an IngressClass.
            is_missing = named and not class_object and not self._is_in_settings(named)
            yield ServedObject(
                obj=ingress,
                routes=[ingress],
                class_object=class_object,
                controller=controller,
                other_controllers=frozenset(controllers - {controller}),
                labels=ingress_classes.chart_labels(controller),
                sign_of_absence=f"its IngressClass {named} does not exist" if is_missing else "",
            )

    def _judge(self, served: ServedObject) -> Finding | None:
        declared = _declared_service(served)
        if declared == _EXTERNAL:
            return None

        if declared:
            service = self._services.get(declared)
            if service is None:
                return _unserved(served, f"the Service of its controller, {declared}, is missing")
            return self._judge_service(served, service)

        # The proxy of a Gateway can be separate from its controller. Without that, it never learns of new pods.
        for service in self._services_in_front(served.obj):
            finding = self._judge_service(served, service)
            if finding is not None or served.obj["kind"] == "Ingress":
                return finding

        programs = self._controller_programs(served)
        if programs:
            return self._judge_programs(served, programs)
        return self._judge_absence(served)

    def _judge_service(self, served: ServedObject, service: Object) -> Finding | None:
        selector = service["spec"].get("selector")
        if not selector:
            return None

        neighbours = self._programs.get(namespace_of(service), ())
        programs = [p for p in neighbours if covers(selector, labels_of(p.template))]
        if programs:
            return self._judge_programs(served, programs)

        # A label that a controller gives its leader is not in the template.
        if serving_pods(service, self._pods.get(namespace_of(service), ())):
            return None
        return _unserved(served, f"{ObjectRef.of(service)} of its controller selects no workload")

    def _judge_programs(self, served: ServedObject, programs: Sequence[_Program]) -> Finding | None:
        watching = [program for program in programs if self._watches(program, served)]
        if not watching:
            # Several installations can share a class, each for its own namespaces.
            watching = [p for p in self._controller_programs(served) if self._watches(p, served)]
        if not watching:
            return self._judge_unwatched(served, programs)
        if any(program.should_run for program in watching):
            return None

        controller = ObjectRef.of(watching[0].obj)
        reason = f"its controller, {controller}, is scaled to zero"
        # A standby may keep both the controller and the application at zero.
        if not self._has_running_backend(served):
            return _unconfirmed(served, f"{reason}, as is its application", controller)

        return Finding.failed(
            served.obj,
            f"its application runs, but {reason}",
            code=CODE,
            remedy=f"give {controller} pods again, or change to a class whose controller runs",
            related=[controller],
        )

    def _judge_unwatched(self, served: ServedObject, programs: Sequence[_Program]) -> Finding:
        controller = ObjectRef.of(programs[0].obj)
        namespace = namespace_of(served.obj)
        if any(self._watches(program, served) is None for program in programs):
            reason = f"its controller, {controller}, may not watch the namespace {namespace}"
            return _unconfirmed(served, reason)

        return Finding.failed(
            served.obj,
            f"its controller, {controller}, does not watch the namespace {namespace}",
            code=CODE,
            remedy=f"add {namespace} to the namespaces that {controller} watches, or change the class",
            related=[controller],
        )

    def _watches(self, program: _Program, served: ServedObject) -> bool | None:
        """Whether a program sees an object; None if that is not known."""
        own_namespace = namespace_of(program.obj)
        answers = {
            watched_namespaces.watches(container, own_namespace, served.obj, self._labels_of)
            for container in long_running(program.template["spec"])
        }
        if False in answers:
            return False
        return None if None in answers else True

    def _labels_of(self, namespace: str) -> Mapping[str, str]:
        namespaces = self._objects("", "Namespace")
        return next((labels_of(obj) for obj in namespaces if name_of(obj) == namespace), {})

    def _judge_absence(self, served: ServedObject) -> Finding:
        """Judges an object whose controller was not found."""
        if self._is_guest:
            return _unconfirmed(
                served, f"the host cluster may run its controller; remedy: {_NAME_IT}"
            )
        if served.sign_of_absence and self._has_running_backend(served):
            return _unserved(served, served.sign_of_absence)

        # A chart lets its users change the labels, and a proxy can get its settings from outside the cluster.
        name = next(iter(served.labels.values()), "")
        may_be_renamed = name and any(p.resembles(name) for p in self._all_programs())
        if name and not may_be_renamed and not self._services_in_front(served.obj):
            return _unserved(served, f"no workload runs its controller, {served.controller}")
        return _unconfirmed(served, f"its controller was not found; remedy: {_NAME_IT}")

    def _controller_programs(self, served: ServedObject) -> list[_Program]:
        """Returns those that name the controller in their settings, or that have its labels."""
        key = str(served.class_object and ObjectRef.of(served.class_object)), served.controller
        if key in self._found:
            return self._found[key]

        labels = served.labels or _release_labels(served.class_object or {})
        found = self._found[key] = []
        for program in self._all_programs():
            # A cluster can have several installations of one chart, each for its own class.
            has_labels = covers(labels, labels_of(program.template))
            is_of_chart = has_labels and served.other_controllers.isdisjoint(program.settings)
            if is_of_chart or served.controller in program.settings:
                found.append(program)
        return found

    def _is_in_settings(self, value: str) -> bool:
        return any(value in program.settings for program in self._all_programs())

    def _services_in_front(self, obj: Object) -> list[Object]:
        services = self._entry_points.in_front_of(obj)
        return [service for service in services if service["spec"].get("selector")]

    def _has_running_backend(self, served: ServedObject) -> bool:
        for route in served.routes:
            for _, backend in route_references(route):
                namespace = backend.get("namespace") or namespace_of(route)
                service = self._services.get(f"{namespace}/{backend.get('name')}")
                if service and serving_pods(service, self._pods.get(namespace, ())):
                    return True
        return False

    def _all_programs(self) -> Iterator[_Program]:
        for programs in self._programs.values():
            yield from programs

    @cached_property
    def _is_guest(self) -> bool:
        return any(_GUEST_NODE in labels_of(node) for node in self._objects("", "Node"))

    @cached_property
    def _programs(self) -> dict[str, list[_Program]]:
        programs = []
        for kind in KINDS:
            for obj in self._objects("apps", kind):
                should_run = replica_counts(obj).desired > 0
                programs.append(_Program(obj, obj["spec"]["template"], should_run))

        # The ReplicaSets of a Deployment have this label, unlike those of other controllers.
        for pod in self._objects("", "Pod"):
            is_listed = owner_of(pod).get("kind") in KINDS or "pod-template-hash" in labels_of(pod)
            if not is_listed and not is_terminated(pod):
                programs.append(_Program(pod, pod, should_run=True))
        return grouped((namespace_of(program.obj), program) for program in programs)

    @cached_property
    def _pods(self) -> dict[str, list[Object]]:
        return grouped((namespace_of(pod), pod) for pod in self._objects("", "Pod"))

    @cached_property
    def _services(self) -> dict[str, Object]:
        return {f"{namespace_of(s)}/{name_of(s)}": s for s in self._objects("", "Service")}

    @cached_property
    def _entry_points(self) -> Controllers:
        classes = self._objects("networking.k8s.io", "IngressClass")
        return Controllers([*self._services.values(), *classes])


def _declared_service(served: ServedObject) -> str:
    annotations = annotations_of(served.class_object or {}) | annotations_of(served.obj)
    return annotations.get(ingress_classes.SERVICE, "")


def _release_labels(class_object: Object) -> dict[str, str]:
    """Returns the labels that a chart gives both a class and its controller. Empty if the class lacks one."""
    labels = {key: labels_of(class_object).get(key, "") for key in _RELEASE_LABELS}
    return labels if all(labels.values()) else {}


def _words(text: str) -> set[str]:
    return set(re.findall(r"[a-z0-9]+", text))


def _unserved(served: ServedObject, reason: str) -> Finding:
    remedy = f"install the controller, or change to a class whose controller runs. If it does run, {_NAME_IT}"
    return Finding.failed(served.obj, reason, code=CODE, remedy=remedy)


def _unconfirmed(served: ServedObject, reason: str, *related: ObjectRef) -> Finding:
    subject = f"{ObjectRef.of(served.obj)} (controller)"
    return Finding.skipped(subject, reason, code=UNCONFIRMED, about=served.obj, related=related)

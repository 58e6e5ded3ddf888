"""Finds the Ingresses and Gateways that nothing serves, because their controller is absent or ignores them.

One that is deleted, scaled to zero or limited to other namespaces reports no fault, and the status that it wrote stays.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import chain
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
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, namespace_of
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

    def is_controller_of(self, served: ServedObject) -> bool:
        labels = served.labels or _release_labels(served.class_object or {})
        has_labels = covers(labels, labels_of(self.template))
        # A cluster can have several installations of one chart, each for its own class.
        is_of_chart = has_labels and served.other_controllers.isdisjoint(self.settings)
        return is_of_chart or served.controller in self.settings

    def resembles(self, name: str) -> bool:
        """Whether its name, namespace or an image has each word of a program's name."""
        images = [item.get("image", "") for item in long_running(self.template["spec"])]
        texts = (name_of(self.obj), namespace_of(self.obj), *images)
        return any(_words(name) <= _words(text) for text in texts)


class RouteControllers:
    """Judges the controllers of one cluster. ``objects`` lists a kind in all namespaces, by API group and name."""

    def __init__(self, objects: Callable[[str, str], list[Object]]) -> None:
        self._cluster = _Cluster(objects)

    def added_to(
        self, findings: Iterable[Finding], served: Iterable[ServedObject]
    ) -> list[Finding]:
        """Adds the failures and doubts about controllers. An object that nothing serves no longer passes."""
        try:
            own = [f for f in map(self._judge, served) if f.is_failed or f.code == UNCONFIRMED]
        except ApiError as error:
            if error.status != 403:
                raise
            own = [Finding.skipped("the controllers of routes", str(error), code=UNCONFIRMED)]

        failed = {finding.subject for finding in own if finding.is_failed}
        return [*(f for f in findings if not (f.is_passed and f.subject in failed)), *own]

    def of_ingresses(self, selected: Iterable[Object]) -> Iterator[ServedObject]:
        classes = {name_of(obj): obj for obj in self._cluster.ingress_classes}
        controllers = ingress_classes.Controllers(classes).names
        for ingress in selected:
            class_object = ingress_classes.class_of(ingress, classes)
            controller = ingress_classes.controller_of(ingress, classes)
            named = ingress["spec"].get("ingressClassName", "")
            # Some controllers serve the class that a flag names, without an IngressClass.
            is_missing = named and not class_object and not self._cluster.has_setting(named)
            yield ServedObject(
                obj=ingress,
                routes=[ingress],
                class_object=class_object,
                controller=controller,
                other_controllers=frozenset(controllers - {controller}),
                labels=ingress_classes.chart_labels(controller),
                sign_of_absence=f"its IngressClass {named} does not exist" if is_missing else "",
            )

    def _judge(self, served: ServedObject) -> Finding:
        """Looks for the controller: by the annotation, behind the object's address, and then by its class."""
        declared = _declared_service(served)
        if declared:
            return self._judge_declared(served, declared)

        services = self._cluster.services_in_front(served.obj)
        if services and served.obj["kind"] == "Ingress":
            return self._judge_service(served, services[0])

        # The proxy of a Gateway can be separate from its controller. Without that, it never learns of new pods.
        for service in services:
            proxy = self._judge_service(served, service)
            if not proxy.is_passed:
                return proxy

        programs = self._cluster.controller_programs(served)
        return self._judge_programs(served, programs) if programs else self._judge_absence(served)

    def _judge_declared(self, served: ServedObject, declared: str) -> Finding:
        if declared == _EXTERNAL:
            return Finding.not_applicable(served.obj, "its controller runs outside the cluster")

        service = self._cluster.services.get(declared)
        if service is None:
            return _unserved(served, f"the Service of its controller, {declared}, is missing")
        if not service["spec"].get("selector"):
            return Finding.not_applicable(served.obj, f"{declared} may lead out of the cluster")
        return self._judge_service(served, service)

    def _judge_service(self, served: ServedObject, service: Object) -> Finding:
        programs = self._cluster.programs_behind(service)
        if programs:
            return self._judge_programs(served, programs)

        # A label that a controller gives its leader is not in the template.
        if self._cluster.has_serving_pod(service):
            return Finding.passed(served.obj, "a pod of its controller serves")
        return _unserved(served, f"{ObjectRef.of(service)} of its controller selects no workload")

    def _judge_programs(self, served: ServedObject, programs: Sequence[_Program]) -> Finding:
        """One of the programs must watch the object's namespace, and have replicas."""
        watches = partial(self._cluster.watches, obj=served.obj)
        watching = list(filter(watches, programs))
        if not watching:
            # Several installations can share a class, each for its own namespaces.
            watching = list(filter(watches, self._cluster.controller_programs(served)))
        if not watching:
            is_certain = all(watches(program) is False for program in programs)
            return _unwatched(served, programs[0], is_certain=is_certain)

        if any(program.should_run for program in watching):
            return Finding.passed(served.obj, "its controller has replicas")
        return _scaled_to_zero(served, watching[0], in_use=self._cluster.has_backend(served))

    def _judge_absence(self, served: ServedObject) -> Finding:
        """Judges an object whose controller was not found."""
        cluster = self._cluster
        if cluster.is_guest:
            reason = f"the host cluster may run its controller; remedy: {_NAME_IT}"
            return _unconfirmed(served, reason)
        if served.sign_of_absence and cluster.has_backend(served):
            return _unserved(served, served.sign_of_absence)

        # A chart lets its users change the labels, and a proxy can get its settings from outside the cluster.
        name = next(iter(served.labels.values()), "")
        may_be_renamed = name and any(program.resembles(name) for program in cluster.programs)
        if name and not may_be_renamed and not cluster.services_in_front(served.obj):
            return _unserved(served, f"no workload runs its controller, {served.controller}")
        return _unconfirmed(served, f"its controller was not found; remedy: {_NAME_IT}")


class _Cluster:
    """Looks up the programs and Services of a cluster. It lists a kind only when it is needed."""

    def __init__(self, objects: Callable[[str, str], list[Object]]) -> None:
        self._objects = objects
        self._programs_by_class: dict[tuple[str, str], list[_Program]] = {}

    def controller_programs(self, served: ServedObject) -> list[_Program]:
        """Returns those that name the controller in their settings, or that have its labels."""
        key = str(served.class_object and ObjectRef.of(served.class_object)), served.controller
        if key not in self._programs_by_class:
            self._programs_by_class[key] = [p for p in self.programs if p.is_controller_of(served)]
        return self._programs_by_class[key]

    def programs_behind(self, service: Object) -> list[_Program]:
        neighbours = self._programs_by_namespace.get(namespace_of(service), ())
        return [p for p in neighbours if covers(service["spec"]["selector"], labels_of(p.template))]

    def watches(self, program: _Program, obj: Object) -> bool | None:
        """Whether a program sees an object; None if that is not known."""
        answers = {
            watched_namespaces.watches(container, namespace_of(program.obj), obj, self._labels_of)
            for container in long_running(program.template["spec"])
        }
        if False in answers:
            return False
        return None if None in answers else True

    def has_setting(self, value: str) -> bool:
        return any(value in program.settings for program in self.programs)

    def services_in_front(self, obj: Object) -> list[Object]:
        services = self._entry_points.in_front_of(obj)
        return [service for service in services if service["spec"].get("selector")]

    def has_serving_pod(self, service: Object) -> bool:
        return bool(serving_pods(service, self._pods.get(namespace_of(service), ())))

    def has_backend(self, served: ServedObject) -> bool:
        """Whether one of the routes leads to a pod that serves."""
        for route in served.routes:
            for _, backend in route_references(route):
                namespace = backend.get("namespace") or namespace_of(route)
                service = self.services.get(f"{namespace}/{backend.get('name')}")
                if service and self.has_serving_pod(service):
                    return True
        return False

    @property
    def programs(self) -> Iterator[_Program]:
        return chain.from_iterable(self._programs_by_namespace.values())

    @property
    def ingress_classes(self) -> list[Object]:
        return self._objects("networking.k8s.io", "IngressClass")

    @cached_property
    def is_guest(self) -> bool:
        return any(_GUEST_NODE in labels_of(node) for node in self._objects("", "Node"))

    @cached_property
    def services(self) -> dict[str, Object]:
        return {f"{namespace_of(s)}/{name_of(s)}": s for s in self._objects("", "Service")}

    def _labels_of(self, namespace: str) -> Mapping[str, str]:
        namespaces = self._objects("", "Namespace")
        return next((labels_of(obj) for obj in namespaces if name_of(obj) == namespace), {})

    @cached_property
    def _programs_by_namespace(self) -> dict[str, list[_Program]]:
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
    def _entry_points(self) -> Controllers:
        return Controllers([*self.services.values(), *self.ingress_classes])


def _declared_service(served: ServedObject) -> str:
    annotations = annotations_of(served.class_object or {}) | annotations_of(served.obj)
    return annotations.get(ingress_classes.SERVICE, "")


def _release_labels(class_object: Object) -> dict[str, str]:
    """Returns the labels that a chart gives both a class and its controller. Empty if the class lacks one."""
    labels = {key: labels_of(class_object).get(key, "") for key in _RELEASE_LABELS}
    return labels if all(labels.values()) else {}


def _words(text: str) -> set[str]:
    return set(re.findall(r"[a-z0-9]+", text))


def _unwatched(served: ServedObject, program: _Program, *, is_certain: bool) -> Finding:
    controller = ObjectRef.of(program.obj)
    namespace = namespace_of(served.obj)
    if not is_certain:
        reason = f"its controller, {controller}, may not watch the namespace {namespace}"
        return _unconfirmed(served, reason)

    reason = f"its controller, {controller}, does not watch the namespace {namespace}"
    remedy = f"add {namespace} to the namespaces that {controller} watches, or change the class"
    return Finding.failed(served.obj, reason, code=CODE, remedy=remedy, related=[controller])


def _scaled_to_zero(served: ServedObject, program: _Program, *, in_use: bool) -> Finding:
    controller = ObjectRef.of(program.obj)
    reason = f"its controller, {controller}, is scaled to zero"
    if not in_use:  # a standby may keep both the controller and the application at zero
        return _unconfirmed(served, f"{reason}, as is its application", controller)

    reason = f"its application runs, but {reason}"
    remedy = f"give {controller} pods again, or change to a class whose controller runs"
    return Finding.failed(served.obj, reason, code=CODE, remedy=remedy, related=[controller])


def _unserved(served: ServedObject, reason: str) -> Finding:
    remedy = f"install the controller, or change to a class whose controller runs. If it does run, {_NAME_IT}"
    return Finding.failed(served.obj, reason, code=CODE, remedy=remedy)


def _unconfirmed(served: ServedObject, reason: str, *related: ObjectRef) -> Finding:
    subject = f"{ObjectRef.of(served.obj)} (controller)"
    return Finding.skipped(subject, reason, code=UNCONFIRMED, about=served.obj, related=related)

"""Compares a running pod with the template from which its controller would replace it.

They differ while a rollout waits, as with ``OnDelete``, after someone has edited or labelled the pod, and after the
webhook that changed it is gone.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.containers import all_containers, long_running
from pytest_k8sha.core.kubernetes.image_names import image_of
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, namespace_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.rollouts import is_below_partition, ordinal_of
from pytest_k8sha.core.kubernetes.selectors import label_keys, selects
from pytest_k8sha.core.kubernetes.storage import claim_template_names
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.admission import admission_requests
from pytest_k8sha.models.workloads.custom_kinds import controller_labels

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica, Source

_CONTROLLERS = {
    "ReplicaSet": "replicasets.apps",
    "ReplicationController": "replicationcontrollers",
    "StatefulSet": "statefulsets.apps",
}
_MUTATING_WEBHOOKS = "mutatingwebhookconfigurations.admissionregistration.k8s.io"
_MUTATING_POLICIES = "mutatingadmissionpolicies.admissionregistration.k8s.io"
_NAMED_LISTS = ("containers", "initContainers", "volumes")
PLACEMENT_FIELDS = ("affinity", "nodeSelector", "tolerations", "topologySpreadConstraints")
_COMPARED = ("volumes", "nodeSelector", "priorityClassName", "serviceAccountName")
"""The fields to which the API server only adds. It rewrites others, such as the selectors of an affinity."""

_HARMLESS_IN_POD = frozenset(
    {
        # The rehearsal schedules the new pod with these.
        *PLACEMENT_FIELDS,
        *("overhead", "preemptionPolicy", "priority", "priorityClassName", "schedulingGates"),
        # No template sets these for a pod of a StatefulSet.
        *("ephemeralContainers", "hostname", "nodeName", "subdomain"),
        "serviceAccount",  # an alias of serviceAccountName
        "terminationGracePeriodSeconds",
    }
)
"""A pod of an earlier revision may differ from the template in these, and still show that a new pod starts."""
_POD_DEFAULTS = {"enableServiceLinks": True, "serviceAccountName": "default"}
"""The API server sets these in a pod, but not in a template."""
_HARMLESS_TO_DROP = frozenset({"livenessProbe", "ports", "readinessProbe", "resources"})
"""A container starts with less of these. A LimitRange adds resources, and the ports are judged with the Services."""
_TOKEN_PATH = "/var/run/secrets/kubernetes.io/serviceaccount"  # noqa: S105
"""Where admission mounts the token of the service account."""


class NextPods:
    """The `NextPod` of each pod of a source."""

    def __init__(self, source: Source) -> None:
        self._source = source
        self._by_replica: dict[Replica, NextPod] = {}
        self._is_mutated: dict[str, bool] = {}

    def of(self, replica: Replica) -> NextPod:
        if replica.revision not in self._is_mutated:
            self._is_mutated[replica.revision] = self._may_be_mutated(replica)
        if replica not in self._by_replica:
            is_mutated = self._is_mutated[replica.revision]
            self._by_replica[replica] = NextPod(self._source, replica, is_mutated=is_mutated)
        return self._by_replica[replica]

    def _may_be_mutated(self, replica: Replica) -> bool:
        """Whether a mutating webhook or policy of the source may match a new pod."""
        snapshot = self._source.snapshot
        if _MUTATING_WEBHOOKS in snapshot.unread:
            return True

        scopes = list(self._source.webhooks("mutating"))
        for policy in snapshot[_MUTATING_POLICIES]:
            scope = policy["spec"].get("matchConstraints") or {}
            scopes.append({**scope, "rules": scope.get("resourceRules")})

        request = admission_requests.to_create(replica.pod, self._source.namespace_of(replica))
        return any(request.matched_by(scope) is not False for scope in scopes)


class NextPod:
    """What is known about the pod that would replace a running one.

    ``is_mutated`` says that a webhook or a policy may change it. What the running pod has beyond its template is then
    assumed to be added again.
    """

    def __init__(self, source: Source, replica: Replica, *, is_mutated: bool) -> None:
        self._source = source
        self._replica = replica
        self._running = replica.pod
        self.is_mutated = is_mutated

    @cached_property
    def labels(self) -> dict[str, str]:
        """The labels that it has without the help of an operator or a webhook."""
        running = labels_of(self._running)
        workload = self._replica.declared_by
        if self._template:
            declared = labels_of(self._template)
        elif self._controller:  # only the pod shows the values of an earlier template
            keys = labels_of(template_of(self._controller)).keys() & running.keys()
            declared = {key: running[key] for key in keys}
        else:
            declared = workload.labels if workload else running

        generated = {key: running[key] for key in controller_labels() & running.keys()}
        return {**generated, **declared}

    @cached_property
    def pod(self) -> Object:
        """The running pod, with the fields of the template if that has changed."""
        if not self._has_changed:
            return self._running

        spec = {**self._running["spec"], "initContainers": [], **self._declared}
        # Generated claims stay, and so does what a webhook has injected.
        for key in _NAMED_LISTS if self.is_mutated else ("volumes",):
            items = (*(self._running["spec"].get(key) or ()), *(self._declared.get(key) or ()))
            spec[key] = list({item["name"]: item for item in items}.values())

        # A RuntimeClass adds a node selector and tolerations too.
        if not self.is_mutated and not spec.get("runtimeClassName"):
            for key in PLACEMENT_FIELDS:
                if key not in self._declared:
                    spec.pop(key, None)
            spec["tolerations"] = [*spec.get("tolerations", ()), *self._admitted_tolerations()]
        return {**self._running, "spec": spec}

    @property
    def is_gated(self) -> bool:
        """Whether it is not scheduled until a controller removes its scheduling gates."""
        return bool(self._declared.get("schedulingGates"))

    @cached_property
    def doubts(self) -> list[str]:
        """The differences that may keep it from starting or serving. A copy runs no container that could show it."""
        if not self._template:
            return []
        return [
            *self._untried_containers(),
            *self._untried_settings(),
            *self._lost_containers(),
            *self._lost_policies(),
        ]

    @cached_property
    def _controller(self) -> Object:
        """The built-in object that creates the pod; empty if there is none, or if it was not read."""
        replica = self._replica
        if replica.has_operator or replica.controller not in _CONTROLLERS:
            return {}

        name = owner_of(self._running)["name"]
        return self._source.find(_CONTROLLERS[replica.controller], name, replica.namespace)

    @cached_property
    def _is_outdated(self) -> bool:
        """Whether the rollout of its StatefulSet has not reached the running pod."""
        return not self._is_current(self._running)

    @cached_property
    def _template(self) -> Object:
        """Empty if it is unknown, as below the partition of an unfinished rollout."""
        if self._is_outdated and is_below_partition(self._controller, ordinal_of(self._running)):
            return {}
        return template_of(self._controller)

    @cached_property
    def _declared(self) -> Object:
        """The spec of the template, without the volumes that generated claims replace."""
        spec = self._template.get("spec") or {}
        generated = claim_template_names(self._controller.get("spec") or {})
        volumes = [item for item in spec.get("volumes") or () if item["name"] not in generated]
        return {**spec, "volumes": volumes}

    @cached_property
    def _has_changed(self) -> bool:
        if not self._template:
            return False
        if self._is_outdated or self.is_mutated:
            return self._is_outdated

        running = self._running["spec"]
        if not all(_has(running.get(key), self._declared.get(key)) for key in _COMPARED):
            return True
        return any(
            self._differences(item, self._running) for item in all_containers(self._declared)
        )

    def _admitted_tolerations(self) -> Iterator[Object]:
        """Yields the tolerations that admission adds: for the conditions of nodes, and for extended resources."""
        resources: set[str] = set()
        for container in all_containers(self._declared):
            resources.update(value_at(container, "resources.limits") or ())

        declared = {item.get("key") for item in self._declared.get("tolerations") or ()}
        for toleration in self._running["spec"].get("tolerations") or ():
            key = toleration.get("key", "")
            is_default = key.startswith("node.kubernetes.io/") and "tolerationSeconds" in toleration
            if (is_default or key in resources) and key not in declared:
                yield toleration

    def _untried_containers(self) -> Iterator[str]:
        """Names the containers of the template that no ready pod has."""
        for container in all_containers(self._declared):
            fields = self._differences(container, self._running)
            if fields and all(self._differences(container, pod) for pod in self._ready_pods()):
                yield (
                    f"its template differs from every ready pod in container {container['name']} "
                    f"({listed(fields, 3)}), so nothing shows that a new pod starts"
                )

    def _untried_settings(self) -> Iterator[str]:
        """Names the other fields of the template, if no ready pod has them."""
        fields = self._pod_differences(self._running)
        if fields and all(self._pod_differences(pod) for pod in self._ready_pods()):
            yield (
                f"its template differs from every ready pod in {listed(fields, 3)}, "
                "so nothing shows that a new pod starts"
            )

    def _pod_differences(self, pod: Object) -> list[str]:
        """Returns the fields in which a pod of an earlier revision differs, apart from those of its containers."""
        if self._is_current(pod):
            return []

        running = {**_POD_DEFAULTS, **pod["spec"]}
        declared = {**_POD_DEFAULTS, **self._declared}
        compared = (running.keys() | declared.keys()) - _HARMLESS_IN_POD - set(_NAMED_LISTS)
        fields = [key for key in sorted(compared) if running.get(key) != declared.get(key)]

        # A further volume matters only through its mounts.
        if not _has(running.get("volumes"), declared["volumes"]):
            fields.append("volumes")

        names = {container["name"] for container in all_containers(declared)}
        dropped = [item["name"] for item in all_containers(running) if item["name"] not in names]
        return fields + [f"container {name}" for name in dropped]

    def _is_current(self, pod: Object) -> bool:
        """Whether a pod was created from the template, so that admission has added whatever else it has."""
        revision = labels_of(pod).get("controller-revision-hash")
        return value_at(self._controller, "status.updateRevision") in {None, revision}

    def _ready_pods(self) -> Iterator[Object]:
        for replica in self._source.by_workload[self._replica.workload]:
            if replica.ready:
                yield replica.pod

    def _differences(self, container: Object, pod: Object) -> list[str]:
        """Returns the fields in which a container of the template differs from that of a pod."""
        by_name = {other["name"]: other for other in all_containers(pod["spec"])}
        running = by_name.get(container["name"], {})

        fields = [] if _is_same_release(container, running) else ["image"]

        # A webhook may have changed any other field of a pod that has the current revision.
        is_current = self._is_current(pod)
        if self.is_mutated and is_current:
            return fields

        # The admission plugin AlwaysPullImages overwrites the pull policy.
        compared = sorted(container.keys() - {"image", "imagePullPolicy"})
        fields += [key for key in compared if not _has(running.get(key), container[key])]
        if is_current:
            return fields

        # What else a pod of an earlier revision has, a webhook may have added, or the template may have dropped.
        return fields + [key for key in _dropped(running, container) if key not in fields]

    def _lost_containers(self) -> Iterator[str]:
        """Names the sidecars that nothing would inject again."""
        if self.is_mutated or self._is_outdated:
            return

        declared = {container["name"] for container in all_containers(self._declared)}
        for container in long_running(self._running["spec"]):
            if container["name"] not in declared:
                yield f"a new pod lacks container {container['name']}, which neither its template nor a webhook adds"

    def _lost_policies(self) -> Iterator[str]:
        """Names the NetworkPolicies that select the running pod by a label that the new one lacks."""
        running = labels_of(self._running)
        lost = {key for key, value in running.items() if self.labels.get(key) != value}
        if not lost or self.is_mutated or self._replica.operator:
            return

        for policy in self._source.snapshot["networkpolicies.networking.k8s.io"]:
            for selector in _pod_selectors(policy, self._replica.namespace):
                if selects(selector, running) and not selects(selector, self.labels):
                    keys = listed(sorted(lost & label_keys(selector)), 3)
                    name = f"{namespace_of(policy)}/{name_of(policy)}"
                    yield f"its template does not set the label {keys}, by which NetworkPolicy {name} selects its pods"


def _has(actual: Any, declared: Any) -> bool:
    """Whether a value of a pod includes all that its template declares."""
    if declared in (None, "", actual):
        return True
    if isinstance(declared, dict):
        fields = actual if isinstance(actual, dict) else {}
        return all(_has(fields.get(key), value) for key, value in declared.items())

    if isinstance(declared, list) and all(isinstance(item, dict) for item in declared):
        return all(any(_has(other, item) for other in actual or ()) for item in declared)
    return False


def _dropped(running: Object, declared: Object) -> Iterator[str]:
    """Yields the fields in which a running container has more than its template."""
    for key in sorted(running.keys() - _HARMLESS_TO_DROP - {"image", "imagePullPolicy"}):
        value = running[key]
        if key == "volumeMounts":
            value = [mount for mount in value if mount["mountPath"] != _TOKEN_PATH]
        if not _has(declared.get(key), value):
            yield key


def _is_same_release(declared: Object, running: Object) -> bool:
    """Whether two containers have the same image, although admission may choose a mirror or resolve the tag."""
    wanted = image_of(declared)
    actual = image_of(running)
    if wanted.repository == "auto":  # Istio's injector fills it in
        return True
    if wanted.digest and actual.digest:
        return wanted.digest == actual.digest

    is_resolved = bool(actual.digest) and not actual.tag
    has_tag = (wanted.tag or "latest") == (actual.tag or "latest")
    return wanted.base_name == actual.base_name and (has_tag or is_resolved)


def _pod_selectors(policy: Object, namespace: str) -> Iterator[Object]:
    """Yields the selectors of a NetworkPolicy that can apply to the pods of a namespace."""
    spec = policy["spec"]
    is_local = namespace_of(policy) == namespace
    if is_local:
        yield spec.get("podSelector") or {}

    for direction, peers in (("ingress", "from"), ("egress", "to")):
        for rule in spec.get(direction) or ():
            for peer in rule.get(peers) or ():
                if peer.get("podSelector") and (is_local or "namespaceSelector" in peer):
                    yield peer["podSelector"]

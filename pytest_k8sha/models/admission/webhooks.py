"""Admission webhooks: whether API requests succeed when a pod that serves a webhook is lost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.selectors import covers, selects
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural
from pytest_k8sha.models.admission import admission_requests, match_conditions
from pytest_k8sha.models.workloads.namespaces import is_managed

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


KINDS = ("ValidatingWebhookConfiguration", "MutatingWebhookConfiguration")
RULE = "a webhook can be called, and its outage does not block the requests that the cluster needs to recover"


@dataclass(frozen=True)
class Hook:
    """A webhook that is backed by a Service in the cluster."""

    configuration: str
    webhook: Object
    pods: tuple[Object, ...]
    """The pods that its Service selects."""
    home: Object
    """The namespace of its Service."""
    service: Object
    """Its Service, with an empty spec if the Service does not exist."""
    mutating: bool = False

    def __str__(self) -> str:
        return f"webhook {self.configuration}/{self.webhook['name']} ({self.place})"

    @cached_property
    def ref(self) -> ObjectRef:
        """Its Service, which is the object of its findings: the owner of that namespace runs the webhook."""
        meta = self.service["metadata"]
        return ObjectRef("Service", meta["name"], meta["namespace"])

    @property
    def place(self) -> str:
        """Its Service as text, which identifies the server that several webhooks may share."""
        return str(self.ref)

    @property
    def fails(self) -> bool:
        """Whether the webhook fails closed (the default): the API server rejects requests while it is unavailable."""
        return bool(self.webhook.get("failurePolicy", "Fail") == "Fail")

    @property
    def timeout(self) -> int:
        """The webhook's timeout in seconds."""
        return int(self.webhook.get("timeoutSeconds", 10))

    @property
    def has_selector(self) -> bool:
        """Whether its Service exists and selects pods."""
        return bool((self.service.get("spec") or {}).get("selector"))

    @cached_property
    def startup_requests(self) -> list[admission_requests.Request]:
        """The requests that bring back its pods. If none is left, the selector of its Service gives their labels."""
        labels = (self.service.get("spec") or {}).get("selector") or {}
        absent = {"metadata": {"namespace": self.home["metadata"]["name"], "labels": labels}}
        # One pod stands for all pods of its controller.
        samples = {controller(pod).get("uid") or id(pod): pod for pod in self.pods}

        requests: list[admission_requests.Request] = []
        for pod in samples.values() or [absent]:
            requests += admission_requests.to_serve(pod, self.home, self.service)
        return requests

    def matches(self, requests: Iterable[admission_requests.Request]) -> bool | None:
        """Whether the webhook is called for one of the requests; None if its matchConditions cannot be evaluated."""
        return match_conditions.any_of(request.matched_by(self.webhook) for request in requests)

    @property
    def ready(self) -> list[Object]:
        return [p for p in self.pods if is_serving(p)]

    def judges_pods_of(self, other: Hook) -> bool:
        """Whether this webhook must admit the new pods of ``other``, or may have to."""
        return self.matches(other.startup_requests) is not False

    def chooses(self, obj: Mapping[str, Any]) -> bool:
        """Whether the webhook's objectSelector matches an object."""
        return selects(self.webhook.get("objectSelector") or {}, labels_of(obj))

    def catches(self, group: str, resource: str, operation: str = "CREATE") -> bool:
        """Whether a rule of the webhook matches this kind of request."""
        return any(
            {group, "*"} & set(rule.get("apiGroups") or [])
            and {resource, "*", "*/*"} & set(rule.get("resources") or [])
            and {operation, "*"} & set(rule.get("operations") or [])
            for rule in self.webhook.get("rules") or []
        )

    def looks_at(self, namespace: Mapping[str, Any]) -> bool:
        """Whether the webhook's namespaceSelector matches a namespace."""
        return selects(
            self.webhook.get("namespaceSelector") or {},
            admission_requests.namespace_labels(namespace),
        )


def read(cluster: ConnectedCluster, namespaces: Iterable[str] = ()) -> list[Hook]:
    """Reads the webhooks whose Service is in the given namespaces, or else in any that the provider does not manage.
    Omits webhooks that are called by URL. Raises `NotEvaluated` if there is none."""
    chosen = set(namespaces)
    hooks = [hook for hook in read_all(cluster) if is_selected(hook, chosen)]
    if not hooks:
        raise NotEvaluated("no admission webhook is backed by a Service")
    return hooks


def is_selected(hook: Hook, chosen: set[str]) -> bool:
    """Whether a webhook's Service is in a ``chosen`` namespace, or by default in any that is not managed."""
    namespace = hook.home["metadata"]["name"]
    if chosen:
        return namespace in chosen
    return not is_managed(namespace)


def configured(cluster: ConnectedCluster) -> Iterator[tuple[str, str, Object]]:
    """Yields the kind and name of each configuration with each of its webhooks."""
    for kind in KINDS:
        for configuration in cluster.snapshot.list("admissionregistration.k8s.io/v1", kind):
            for webhook in configuration.get("webhooks") or []:
                yield kind, configuration["metadata"]["name"], webhook


def read_all(cluster: ConnectedCluster) -> Iterator[Hook]:
    """The webhooks that have a Service, in all namespaces."""
    namespaces = {n["metadata"]["name"]: n for n in cluster.snapshot.list("v1", "Namespace")}
    services = {
        (s["metadata"]["namespace"], s["metadata"]["name"]): s
        for s in cluster.snapshot.list("v1", "Service")
    }
    pods = grouped(
        (pod["metadata"]["namespace"], pod) for pod in cluster.snapshot.list("v1", "Pod")
    )
    for kind, configuration, webhook in configured(cluster):
        service_reference = (webhook.get("clientConfig") or {}).get("service") or {}
        namespace = service_reference.get("namespace", "")
        name = service_reference.get("name", "")
        if not name:
            continue

        service = services.get(
            (namespace, name), {"metadata": {"namespace": namespace, "name": name}, "spec": {}}
        )
        selector = (service.get("spec") or {}).get("selector")
        selected = [pod for pod in pods.get(namespace, []) if covers(selector, labels_of(pod))]
        home = namespaces.get(namespace, {"metadata": {"name": namespace}})
        yield Hook(
            configuration,
            webhook,
            tuple(selected),
            home,
            service,
            mutating=kind.startswith("Mutating"),
        )


def judged(hooks: Iterable[Hook]) -> Iterator[Finding]:
    """Each webhook that fails closed has two ready pods on two nodes, and does not have to admit its own pods."""
    for hook in hooks:
        if not hook.fails:
            yield Finding.not_applicable(
                hook, "it fails open (failurePolicy: Ignore), so writes succeed without it"
            )
        elif not hook.webhook.get("rules"):
            yield Finding.not_applicable(hook, "it has no rules, so it is never called")
        elif not hook.service.get("spec"):
            text = "failurePolicy Fail, and its Service does not exist, so every request that it matches is rejected"
            remedy = "correct clientConfig.service, or delete the configuration if its program was uninstalled"
            yield Finding.failed(hook, text, rule=RULE, remedy=remedy, code="missing-service")
        elif not hook.has_selector:
            yield Finding.skipped(
                hook, "its Service selects no pods, so its replicas are not known"
            )
        else:
            yield _judge_replicas(hook)
            yield _judge_own_pods(hook)


def _judge_replicas(hook: Hook) -> Finding:
    nodes = {pod["spec"].get("nodeName", "") for pod in hook.ready}
    pods = plural(len(hook.ready), "ready pod")
    places = plural(len(nodes), "node")
    text = f"failurePolicy Fail, and it is served by {pods} on {places}"
    rule = "a webhook that fails closed has two ready pods or more, on two nodes"
    remedy = "run two replicas on two nodes, or set failurePolicy: Ignore where that is safe"
    code = "single-node" if nodes else "no-ready-endpoints"
    return Finding.that(len(nodes) >= 2, hook, text, rule=rule, remedy=remedy, code=code)


def _judge_own_pods(hook: Hook) -> Finding:
    """Judges whether a webhook intercepts a request that its own pods need to start."""
    requests = list(hook.startup_requests)
    mounts_secret = any(
        "secret" in volume for pod in hook.pods for volume in pod["spec"].get("volumes") or []
    )
    # The labels of the Secret are not read, so an objectSelector may exclude it.
    if mounts_secret and not hook.webhook.get("objectSelector"):
        # Its serving certificate cannot be issued or renewed once the webhook is down for lack of it.
        requests += [
            admission_requests.Request(verb, "", "secrets", hook.home)
            for verb in ("CREATE", "UPDATE")
        ]

    name = f"{hook}, its own pods"
    blocks = hook.matches(requests)
    if blocks is None:
        reason = "cannot evaluate whether its matchConditions exclude its own pods"
        return Finding.inconclusive(name, reason, about=hook)

    matched = sorted({str(request) for request in requests if request.matched_by(hook.webhook)})
    observation = "it does not intercept its own pods"
    if any(request.startswith("CREATE pods in") for request in matched):
        observation = "it must admit its own pods: if all of them are down, none can be recreated"
    elif matched:
        observation = (
            f"it must allow {', '.join(matched)}: while it is down, its own recovery is blocked"
        )

    return Finding.that(
        not blocks,
        name,
        observation,
        rule="a webhook that fails closed does not intercept its own pods",
        remedy=f"exclude it: namespaceSelector with {NAMESPACE_NAME} NotIn [{hook.home['metadata']['name']}]",
        about=hook,
        name=str(hook),
        code="blocks-own-pods",
    )

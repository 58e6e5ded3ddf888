"""Whether the replacement of a pod would be created and could start, apart from scheduling.

A replacement starts as a copy of the running pod, so it keeps what mutating webhooks added, such as sidecars.
`next_pods` applies what its template has changed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.restarts.placement import DEFAULT_SCHEDULERS
from pytest_k8sha.clusters.providers.twin import policies
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes import pod_quotas
from pytest_k8sha.core.kubernetes.endpoints import service_selects
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.storage import claim_of
from pytest_k8sha.models.admission import admission_requests, match_conditions
from pytest_k8sha.models.workloads import pod_references, root_causes
from pytest_k8sha.whatif.next_pods import NextPods
from pytest_k8sha.whatif.outcomes import Cause
from pytest_k8sha.whatif.unread_resources import VOLUMES

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.replicas import Replica, Source

_SET_LATER = frozenset(
    {"nodeName", "priority", "preemptionPolicy", "overhead", "ephemeralContainers"}
)
"""The fields of a pod's spec that admission, the scheduler or a later request sets."""
_SET_BY_ADMISSION = ("priority", "priorityClassName", "overhead")
_ADMITTED_METADATA = ("labels", "annotations", "ownerReferences", "name")
_REFUSALS = frozenset({400, 403, 404, 422})
"""The HTTP statuses that are about the pod, and not about the server."""
_MOUNTED = {"Secret": "secrets", "ConfigMap": "configmaps"}
_NEEDED_FOR_ADMISSION = {
    "PriorityClass": "priorityclasses.scheduling.k8s.io",
    "RuntimeClass": "runtimeclasses.node.k8s.io",
    "ServiceAccount": "serviceaccounts",
}


@dataclass
class Webhook:
    """An admission webhook of the source cluster.

    ``servers`` are the pods without which it rejects every request; None if it does not depend on pods.
    """

    configuration: Object
    servers: list[Replica] | None

    @property
    def is_mutating(self) -> bool:
        return "reinvocationPolicy" in self.configuration  # a validating webhook lacks this field


@dataclass
class Replacement:
    """The pod that would replace a running one, and what may keep it from starting."""

    manifest: Object
    cause: Cause | None = None
    """Why it never becomes ready."""
    conditions: list[str] = field(default_factory=list)
    """What must be true in the source cluster for it to start, and the copy cannot show."""
    webhooks: list[Webhook] = field(default_factory=list)
    """The webhooks that would, or might, be called for it."""
    exceeds_quota: bool = False
    """Whether a quota rejects it if only its predecessor is deleted."""


class Admission:
    """Asks the API server of the copy whether it would admit the replacements of pods.

    Sends one dry-run request for each revision of a workload.
    """

    def __init__(self, source: Source, client: Client) -> None:
        self._source = source
        self._client = client
        self._replacements: dict[str, Replacement] = {}
        self.next_pods = NextPods(source)
        self._webhooks = list(_webhooks(source))
        self.quotas: defaultdict[str, list[Object]] = defaultdict(list)
        for quota in source.snapshot["resourcequotas"]:
            self.quotas[quota["metadata"]["namespace"]].append(quota)

    def replacement(self, replica: Replica) -> Replacement:
        if replica.revision not in self._replacements:
            next_pod = self.next_pods.of(replica)
            result = self.evaluate(replace(replica, pod=next_pod.pod), predecessors=[replica.pod])
            if next_pod.is_gated:
                result.conditions.append(
                    "a controller removes the scheduling gates of the new pods"
                )
            self._replacements[replica.revision] = result
        return self._replacements[replica.revision]

    def manifest(self, replica: Replica) -> Object:
        """Returns the pod of a replica with the spec that its replacement would get."""
        return {**replica.pod, "spec": self.replacement(replica).manifest["spec"]}

    def evaluate(self, replica: Replica, predecessors: Sequence[Object] = ()) -> Replacement:
        """Asks about the pod of a replica as it is. Its ``predecessors`` no longer count against a quota."""
        pod = replica.pod
        if replica.returns_to_node:
            return Replacement(pod)
        if not replica.controller:
            return Replacement(pod, Cause("no-controller", "no controller replaces the pod"))

        missing = self._missing_reference(replica, _MOUNTED)
        result = Replacement(pod, missing, list(_conditions(replica)))
        try:
            result.manifest = self._dry_run(replica)
        except ApiError as error:
            if error.status not in _REFUSALS:
                raise
            self._note_refusal(replica, error, result)

        # The scheduler would take a volume that was not read for a missing one.
        if replica.claims and self._source.snapshot.unread.keys() & set(VOLUMES):
            result.manifest = _without_claims(result.manifest)
            result.conditions.append("another node can mount its volumes, which could not be read")

        self._note_webhooks_and_policies(replica, result)
        quotas = self.quotas[replica.namespace]
        result.exceeds_quota = bool(pod_quotas.rejection(quotas, result.manifest, predecessors))
        return result

    def _note_refusal(self, replica: Replica, error: ApiError, result: Replacement) -> None:
        """Makes a denial the cause. Any other refusal leaves open what the real cluster would do."""
        message = error.message.partition(" is forbidden: ")[2] or error.message
        if "ValidatingAdmissionPolicy" in message:
            # A policy that cannot be configured, for example without its parameter, has decided nothing.
            is_denied = "failed to configure" not in message
        else:
            is_denied = error.status == 403

        if is_denied:
            missing = self._missing_reference(replica, _NEEDED_FOR_ADMISSION)
            text = f"admission rejects a new pod ({message})"
            result.cause = Cause("rejected", text, root=missing.root if missing else None)
        else:
            text = f"the cluster admits a pod that the copy could not evaluate ({message})"
            result.conditions.append(text)

    def _note_webhooks_and_policies(self, replica: Replica, result: Replacement) -> None:
        """Adds the admission of the source that the copy does not run."""
        namespace = self._source.namespace_of(replica)
        request = admission_requests.to_create(replica.pod, namespace)
        requests = [request]
        if not replica.template.get("nodeName"):
            requests.append(admission_requests.to_bind(namespace))

        for webhook in self._webhooks:
            matches = match_conditions.any_of(r.matched_by(webhook.configuration) for r in requests)
            if matches is not False:
                result.webhooks.append(webhook if matches else Webhook(webhook.configuration, None))

        for name in policies.unenforced(self._source.snapshot):
            scope = self._source.find(policies.POLICIES, name)["spec"]["matchConstraints"]
            if request.matched_by({**scope, "rules": scope.get("resourceRules")}):
                result.conditions.append(f"ValidatingAdmissionPolicy {name} admits the new pods")

    def _dry_run(self, replica: Replica) -> Object:
        """The pod with the priority and the default resources that it would get today."""
        pod = replica.pod
        client = self._client
        spec = {key: value for key, value in pod["spec"].items() if key not in _SET_LATER}
        for key in spec.keys() & {"affinity", "topologySpreadConstraints"}:
            spec[key] = _without_label_keys(spec[key])

        class_name = spec.get("priorityClassName", "")
        priority_class = self._source.find("priorityclasses.scheduling.k8s.io", class_name)
        # The class was the global default when the pod was created, and has been deleted since.
        if not priority_class and not replica.template.get("priorityClassName"):
            spec.pop("priorityClassName", None)

        metadata = {key: pod["metadata"].get(key) for key in _ADMITTED_METADATA}
        # Admission may depend on who creates the pod, so the request is sent as its controller.
        account = admission_requests.POD_CONTROLLERS.get(replica.controller)
        if account and not replica.has_operator:
            client = client.impersonate(f"system:serviceaccount:kube-system:{account}")

        body = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        path = f"/api/v1/namespaces/{replica.namespace}/pods"
        admitted = client.request("POST", path, query={"dryRun": "All"}, body=body)["spec"]
        changes = {key: admitted[key] for key in _SET_BY_ADMISSION if key in admitted}
        for key in spec.keys() & {"containers", "initContainers"}:
            pairs = zip(spec[key], admitted.get(key, []), strict=True)
            changes[key] = [{**old, "resources": new.get("resources", {})} for old, new in pairs]

        return {**pod, "spec": {**pod["spec"], **changes}}

    def _missing_reference(self, replica: Replica, resources: Mapping[str, str]) -> Cause | None:
        """Returns the cause if the pod needs a missing object of one of the kinds. Skips kinds that were not read."""
        snapshot = self._source.snapshot
        # A pod keeps the name of a default class that was deleted, but its replacement does not need it.
        class_name = replica.template.get("priorityClassName", "")
        spec = replica.pod["spec"] | {"priorityClassName": class_name}

        for reference in pod_references.references(spec):
            resource = resources.get(reference.kind, "")
            if resource not in snapshot.objects or resource in snapshot.unread:
                continue

            namespace = "" if reference.kind in pod_references.CLUSTER_SCOPED else replica.namespace
            obj = self._source.find(resource, reference.name, namespace)
            problem = reference.problem(obj)
            if problem:
                missing = reference if obj else reference._replace(key="")
                root = root_causes.missing_object(missing, namespace, [replica.pod])
                text = f"{reference.kind} {reference.name} {problem}"
                return Cause("missing-reference", text, root=root)
        return None


def _without_claims(pod: Object) -> Object:
    volumes = [volume for volume in pod["spec"]["volumes"] if not claim_of(volume)]
    return pod | {"spec": pod["spec"] | {"volumes": volumes}}


def other_scheduler(replica: Replica) -> str:
    """Returns the name of the pod's scheduler; empty if it is the default one."""
    name = str(replica.pod["spec"].get("schedulerName") or "")
    return "" if name in DEFAULT_SCHEDULERS else name


def _conditions(replica: Replica) -> Iterator[str]:
    """Yields the assumptions under which the copy shows what happens to a replacement."""
    spec = replica.pod["spec"]
    if replica.has_operator:
        yield f"the operator of {replica.controller} {owner_of(replica.pod)['name']} replaces the pods"

    scheduler = other_scheduler(replica)
    if scheduler:
        yield f"scheduler {scheduler} decides as the default scheduler does"
    for gate in spec.get("readinessGates") or ():
        yield f"a controller sets the readiness gate {gate['conditionType']} of the new pods"
    if spec.get("resourceClaims"):
        yield "the devices that it claims are free on another node"
    if any("ephemeral" in volume for volume in spec.get("volumes") or []):
        yield "its ephemeral volumes can be provisioned on another node"


def _without_label_keys(value: Any) -> Any:
    """Removes ``matchLabelKeys`` and ``mismatchLabelKeys`` at any depth.

    The API server has merged these keys into the selectors of the running pod, and would reject them as duplicates.
    """
    if isinstance(value, dict):
        return {
            key: _without_label_keys(item)
            for key, item in value.items()
            if not key.endswith("matchLabelKeys")
        }
    if not isinstance(value, list):
        return value
    return list(map(_without_label_keys, value))


def _webhooks(source: Source) -> Iterator[Webhook]:
    """Yields the admission webhooks of the source, each with the ready pods behind its Service."""
    for webhook in (*source.webhooks("mutating"), *source.webhooks("validating")):
        reference = value_at(webhook, "clientConfig.service") or {"name": "", "namespace": ""}
        service = source.find("services", reference["name"], reference["namespace"])
        servers = None
        if value_at(service, "spec.selector") and webhook.get("failurePolicy") != "Ignore":
            servers = [r for r in source.replicas if r.ready and service_selects(service, r.pod)]
        yield Webhook(webhook, servers)

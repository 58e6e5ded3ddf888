"""Writes to the API succeed while a replica behind an admission webhook is deleted.

The checks derive a write from the rules of the webhook and send it with ``dryRun=All``: the API server calls the
webhook and stores nothing. The metrics of the API server confirm the call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability import control_sets
from pytest_k8sha.checks.availability.disruptions.replica_loss import (
    ReplicaFault,
    ServiceProbe,
    lose_replicas,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import RequestError, WaitTimeout
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.api import apirehearse
from pytest_k8sha.experiments.probes.clients.apicalls import filled
from pytest_k8sha.experiments.probes.target import NONCE
from pytest_k8sha.models.admission import webhooks

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.discovery import Kind
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.models.admission.webhooks import Hook

RATE = 5.0
TIMEOUT = 5.0

OBSERVE_SECONDS = 5.0
"""Seconds for which writes continue after all replicas are ready again: enough to measure an error rate of 5 %."""

DRY_RUN_ANNOTATION = "k8sha.dev/rehearsed"
"""The annotation that a dry-run update sets."""

COUNTER = "apiserver_admission_webhook_request_total"
METRIC_TIMEOUT = 60.0
"""Seconds to wait for an API server's metrics to count a webhook call. This takes two writes, each of which may wait
for the webhook for 10 s by default (``timeoutSeconds``), and two reads of the metrics."""

CLUSTER_ASSIGNED_FIELDS = frozenset({"clusterIP", "clusterIPs", "ephemeralContainers", "nodeName"})
"""Spec fields that the cluster assigns to a single object. A copy must omit them."""


@dataclass(frozen=True)
class Write:
    """A dry-run request. `NONCE` in its body is replaced for each request."""

    method: str
    path: str
    body: Mapping[str, Any]


def write_for(
    hook: Hook,
    kinds: Iterable[Kind],
    spaces: Mapping[str, Object],
    listed: Callable[[Kind], Iterable[Object]],
) -> Write | None:
    """Returns a write that the API server sends to the webhook: an update of an existing object, or else the creation
    of a copy. Returns None if the rules match no existing object. ``spaces`` maps names to namespaces."""
    # ConfigMaps are small and exist in every namespace. Webhooks are never called for webhook configurations.
    listable = [kind for kind in kinds if "list" in kind.verbs and "/" not in kind.plural]
    ranked = [kind for kind in listable if kind.group != "admissionregistration.k8s.io"]
    ranked.sort(key=lambda kind: (kind.qualified != "configmaps", kind.qualified))

    def matching(kind: Kind, operation: str) -> Iterator[Object]:
        if hook.catches(kind.group, kind.plural, operation):
            for obj in listed(kind):
                namespace = (
                    spaces.get(obj["metadata"].get("namespace", "")) if kind.namespaced else None
                )
                if hook.chooses(obj) and (namespace is None or hook.looks_at(namespace)):
                    yield obj

    for kind in ranked:
        if "patch" not in kind.verbs:
            continue
        for obj in matching(kind, "UPDATE"):
            meta = obj["metadata"]
            if not meta.get("ownerReferences"):  # an owned object may be replaced at any time
                path = kind.path(meta.get("namespace", ""), meta["name"])
                return Write(
                    "PATCH", path, {"metadata": {"annotations": {DRY_RUN_ANNOTATION: NONCE}}}
                )

    for kind in ranked:
        # Secret data must not leave the cluster.
        if "create" not in kind.verbs or kind.plural == "secrets":
            continue
        for obj in matching(kind, "CREATE"):
            return Write(
                "POST", kind.path(obj["metadata"].get("namespace", "")), _copy_of(kind, obj)
            )
    return None


def _copy_of(kind: Kind, obj: Object) -> Object:
    """Returns a new object with the content of an existing one."""
    meta = {
        key: value
        for key, value in obj["metadata"].items()
        if key in {"namespace", "labels", "annotations"}
    }
    rest = {key: value for key, value in obj.items() if key not in {"metadata", "spec", "status"}}
    copied = {
        **rest,
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {**meta, "name": f"k8sha-{NONCE}"},
    }
    if "spec" in obj:
        copied["spec"] = {
            key: value for key, value in obj["spec"].items() if key not in CLUSTER_ASSIGNED_FIELDS
        }
    return copied


@check(
    "AVL-WBH-002",
    "The API accepts writes while a replica of an admission webhook is deleted",
    severity="critical",
    impact="disrupt",
    why="Every drain and every update deletes a pod of the webhook, and until another pod answers the API server "
    "rejects the writes that it covers.",
    remedy="Run two or more replicas, with a readiness probe, a preStop sleep and a termination grace period that lets "
    "in-flight requests finish.",
    controls=control_sets.RECOVERY,
    requires=["nodes:real"],
    causes=[Cause("webhook-blocks-writes")],
)
def check_replica_loss(
    cluster: Cluster, namespaces: list[str], thresholds: Thresholds, judge: Judge
) -> None:
    """The check gracefully deletes the pods behind each webhook's Service while it sends five writes a
    second that the webhook must admit. It deletes up to three pods, one at a time, because an API
    server keeps its connection to one of them.

    - Each write updates an existing object that matches the webhook's rules and selectors. If the
      webhook only handles creation, the write creates a copy of such an object. All writes use
      `dryRun=All`, so nothing is stored.
    - The check first confirms in the API server's `/metrics` that the writes reach the webhook,
      whatever its `matchConditions` are. If they do not, the webhook is inconclusive.
    - Webhooks that share a Service are tested together.
    - A webhook's only pod is not deleted if its replacement would have to be admitted by this
      webhook, or by another webhook that has only one pod.
    - A webhook whose rules match no existing object, or only new Secrets, is inconclusive.
    """
    cluster.snapshot.forget()
    hooks = webhooks.read(cluster, namespaces)
    single_replica = [hook for hook in hooks if hook.fails and len(hook.ready) < 2]
    probes = []
    # All webhooks of a Service share its pods, so one of them is tested.
    for service_key in dict.fromkeys(hook.place for hook in hooks):
        service_hooks = sorted(
            (hook for hook in hooks if hook.place == service_key), key=lambda hook: not hook.fails
        )
        reason = _skip_reason(service_hooks[0], single_replica)
        if not reason:
            # The result of a fail-open webhook does not apply to a fail-closed one (`fails`),
            # so the fail-closed ones are sorted first.
            comparable = [hook for hook in service_hooks if hook.fails == service_hooks[0].fails]
            hook, write, reason = _find_write(cluster, comparable)
            if write is not None:
                target = apirehearse(cluster, write.method, write.path, write.body)
                probes.append(ServiceProbe(Subject(hook), hook.service, target, RATE, TIMEOUT))
        if reason:
            judge.inconclusive(service_hooks[0], reason)

    lose_replicas(
        cluster,
        judge,
        probes,
        thresholds["webhook"],
        ReplicaFault("webhook", "delete", OBSERVE_SECONDS),
    )


def _skip_reason(hook: Hook, single_replica: Sequence[Hook]) -> str:
    """Returns the reason why no pod of the webhook may be deleted, or an empty string."""
    if not hook.ready:
        return "it has no ready pod to delete"

    blocker = next((other for other in single_replica if other.judges_pods_of(hook)), None)
    if blocker is not None and len(hook.ready) < 2:
        return f"its only pod was not deleted: {blocker} must admit the replacement, and would have no pod either"
    return ""


def _find_write(cluster: Cluster, hooks: Sequence[Hook]) -> tuple[Hook, Write | None, str]:
    """Returns the first webhook that a write reaches, with that write. Otherwise returns the first webhook, with the
    reason why no write reaches it."""
    namespaces = {
        name_of(namespace): namespace for namespace in cluster.snapshot.list("v1", "Namespace")
    }
    reasons = []
    for hook in hooks:
        write = write_for(
            hook, cluster.kinds, namespaces, lambda k: cluster.snapshot.list(k.api_version, k.kind)
        )
        no_write = "its rules match no existing object that can be written"
        reason = _confirm_call(cluster, hook, write) if write else no_write
        if not reason:
            return hook, write, ""
        reasons.append(reason)
    return hooks[0], None, reasons[0]


def _confirm_call(cluster: Cluster, hook: Hook, write: Write) -> str:
    """Repeats a write until an API server's metrics count a call to the webhook. Returns the error if none does."""
    counts: dict[str, float] = {}

    def count_increased() -> bool:
        cluster.client.request(
            write.method, write.path, query={"dryRun": "All"}, body=filled(write.body, nonce())
        )
        server, count = requests_to(hook, str(cluster.client.get("/metrics")))
        # Each API server has its own counter, so compare with the first count from the same server.
        return count > counts.setdefault(server, count)

    goal = f"{write.method} {write.path} reaches the webhook"
    try:
        eventually(count_increased, what=goal, timeout=METRIC_TIMEOUT, interval=0.2)
    except (RequestError, WaitTimeout) as error:
        return str(error)
    return ""


def requests_to(hook: Hook, metrics: str) -> tuple[str, float]:
    """Returns the API server that served the metrics (identified by its process start time) and its number of calls to
    the webhook."""
    server = ""
    count = 0.0
    for line in metrics.splitlines():
        if line.startswith("process_start_time_seconds "):
            server = line.split()[1]
        elif line.startswith(COUNTER) and f'name="{hook.webhook["name"]}"' in line:
            count += float(line.rsplit(" ", 1)[1])
    return server, count

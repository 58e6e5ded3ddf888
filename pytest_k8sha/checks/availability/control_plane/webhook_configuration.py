"""Reads the admission webhooks of a cluster and applies all rules for their configuration. Read-only."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints, slices_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.lint.manifest_rules.webhook_rules import webhook_mistakes
from pytest_k8sha.models.admission import webhook_outages, webhooks
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.admission.webhooks import Hook


@check(
    "AVL-WBH-001",
    "Admission webhooks can be called, survive the loss of a node, and do not block their own recovery",
    severity="critical",
    impact="observe",
    why="While a webhook that fails closed is down, the API server rejects the writes that it matches. If these "
    "include its own pods, system pods, nodes, or the pods of a webhook that it needs, it can never start again.",
    remedy="Run two replicas on two nodes, and exclude kube-system and the webhook's own namespace from its rules.",
    controls=REDUNDANCY,
    causes=[
        Cause("webhook-blocks-writes"),
        Cause(
            "webhook-unreachable",
            "broken",
            "{object} cannot be called",
            code="missing-service",
            cluster_wide=True,
        ),
        Cause("webhook-unreachable", code="no-ready-endpoints"),
    ],
    reads=[
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
    ],
    on_copy="configuration",
    on_manifests=webhook_mistakes,
)
def check_webhooks(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """A webhook that fails closed must:

    - have a Service with the webhook's port, two ready pods on two nodes, and a `caBundle` that is
      valid PEM and not expired;
    - exclude the requests that start its own pods (pods, bindings, pod status, tokens, ReplicaSets,
      EndpointSlices), the pods of `kube-system` and of the network plugin, nodes, and the Leases
      for leader election and node heartbeats;
    - not be part of a dependency cycle, in which each webhook must admit the pods of the next.

    A webhook that fails open is reported only for its timeout, in two cases: it is 10 s or more for
    the Leases in `kube-system`, or the fail-open webhooks for one pod add up to 34 s or more, which
    is the API server's deadline for a write. Common `matchConditions` are evaluated. If the result
    depends on a condition that cannot be evaluated, the webhook is inconclusive. Webhooks that are
    called by URL are listed as skipped.

    On manifests, the replicas and the `caBundle` are not checked, and the findings are warnings.
    """
    judge.add(results(cluster, namespaces))


def results(cluster: Cluster, namespaces: Iterable[str] = ()) -> Iterator[Finding]:
    """Checks the webhooks of the selected namespaces, and names those that are skipped. A cycle may include webhooks
    of other namespaces."""
    chosen = set(namespaces)
    all_webhooks = list(webhooks.read_all(cluster))
    if not chosen:
        yield from _skipped_webhooks(cluster, all_webhooks)

    selected = webhooks.read(cluster, chosen)
    for hook in selected:
        for result in webhooks.judged([hook]):
            if result.is_failed and result.code == "blocks-own-pods":
                yield replace(result, fix=_exclude_own_namespace(cluster, hook))
            else:
                yield result

    for hook in selected:
        if hook.fails and hook.webhook.get("rules") and not hook.has_selector:
            yield from _check_manual_endpoints(cluster, hook)

    namespaces_by_name = {
        n["metadata"]["name"]: n for n in cluster.snapshot.list("v1", "Namespace")
    }
    try:
        nodes = cluster.snapshot.list("v1", "Node")
    except ApiError as error:
        nodes = []
        # The nodes matter only for a fail-closed webhook that must admit them.
        if any(
            hook.fails and hook.catches("", "nodes", verb)
            for hook in selected
            for verb in ("CREATE", "UPDATE")
        ):
            yield Finding.inconclusive(
                ObjectRef.for_name("webhooks for nodes"), f"cannot list nodes: {error}"
            )

    state = webhook_outages.ClusterState(
        all_webhooks, namespaces_by_name, cluster.snapshot.list("v1", "Pod"), nodes
    )
    yield from webhook_outages.problems(selected, state)


def _skipped_webhooks(cluster: Cluster, hooks: Iterable[Hook]) -> Iterator[Finding]:
    """Names the webhooks that a run on the whole cluster does not check."""
    for kind, configuration, webhook in webhooks.configured(cluster):
        if not (webhook.get("clientConfig") or {}).get("service"):
            name = f"webhook {configuration}/{webhook['name']}"
            ref = ObjectRef(kind, configuration, api_version="admissionregistration.k8s.io/v1")
            reason = "it is called by URL, so its server is not known"
            yield Finding.skipped(name, reason, about=ref)

    for hook in hooks:
        if not webhooks.is_selected(hook, set()):
            yield Finding.skipped(hook, "the cluster's provider manages it; --namespace selects it")


def _check_manual_endpoints(cluster: Cluster, hook: Hook) -> Iterator[Finding]:
    """Checks a Service without a selector, which still needs a ready endpoint."""
    spec = hook.service["spec"]
    meta = hook.service["metadata"]
    if not spec or spec.get("type") == "ExternalName":
        return

    slices = cluster.snapshot.list("discovery.k8s.io/v1", "EndpointSlice", meta["namespace"])
    if not ready_endpoints(slices_of(meta["name"], slices)):
        observation = "its Service has no selector and no ready endpoint, so every request that it matches is rejected"
        remedy = "give the Service a selector for the webhook's pods, or an EndpointSlice"
        yield Finding.failed(
            hook, observation, rule=webhooks.RULE, remedy=remedy, code="no-ready-endpoints"
        )


def _exclude_own_namespace(cluster: Cluster, hook: Hook) -> Fix | None:
    """Returns the fix that excludes the webhook's own namespace, unless another pod would escape
    the webhook.

    A mutating webhook gets no fix, because it may add something that its own pods need.
    """
    namespace = hook.home["metadata"]["name"]
    pods = cluster.snapshot.list("v1", "Pod", namespace)
    if hook.mutating or namespace == "default" or not hook.pods or len(pods) != len(hook.pods):
        return None

    selector = hook.webhook.get("namespaceSelector") or {}
    exclusion = {"key": NAMESPACE_NAME, "operator": "NotIn", "values": [namespace]}
    fields = {
        "namespaceSelector": {
            **selector,
            "matchExpressions": [*selector.get("matchExpressions", []), exclusion],
        }
    }
    patched = webhooks.judged([replace(hook, webhook={**hook.webhook, **fields})])
    if any(result.code == "blocks-own-pods" and not result.is_passed for result in patched):
        return None

    configurations = cluster.snapshot.list(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
    )
    configuration = next(
        item for item in configurations if item["metadata"]["name"] == hook.configuration
    )
    name = hook.webhook["name"]
    return Fix(
        f"Exclude namespace {namespace} from webhook {name}, which then no longer validates objects there.",
        (changes.patch(configuration, {"webhooks": [{"name": name, **fields}]}),),
    )

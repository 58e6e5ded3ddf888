"""Whether the workloads of a ManifestWork have ready pods. The hub knows that only from status feedback."""

from collections.abc import Iterator

from pytest_k8sha.core.text import listed
from pytest_k8sha.extension import NotEvaluated, Object, Problem, condition, value_at

_WORKLOADS = {"DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"}
_READY = ("readyreplicas", "availablereplicas", "numberready", "numberavailable")
_DESIRED = ("replicas", "desirednumberscheduled")


def without_ready_pods(work: Object) -> Iterator[Problem]:
    """Yields a problem for each workload that reports no ready pod. Raises `NotEvaluated` if some report nothing."""
    reports = {
        _name(report.get("resourceMeta") or {}): report
        for report in value_at(work, "status.resourceStatus.manifests") or []
    }

    unknown = []
    for manifest in value_at(work, "spec.workload.manifests") or []:
        if manifest.get("kind") not in _WORKLOADS or value_at(manifest, "spec.replicas") == 0:
            continue

        name = _name({**(manifest.get("metadata") or {}), "kind": manifest["kind"]})
        report = reports.get(name, {})
        is_ready = _has_ready_pod(work, report)
        if is_ready is False:
            remedy = f"read the events of {name} in the managed cluster"
            yield Problem(f"{name} has no ready pod", f"not-ready:{name}", remedy=remedy)
        elif is_ready is None and not condition({"status": report}, "Degraded"):
            unknown.append(name)

    if unknown:
        raise NotEvaluated(
            f"it is applied, but reports no ready pods of {listed(unknown)}; in spec.manifestConfigs, add "
            "feedbackRules of the type JSONPaths with the name readyReplicas and the path .status.readyReplicas "
            "(.status.numberReady for a DaemonSet)"
        )


def _name(identity: Object) -> str:
    return f"{identity.get('kind')} {identity.get('namespace') or 'default'}/{identity.get('name')}"


def _has_ready_pod(work: Object, report: Object) -> bool | None:
    """None without feedback. A workload that needs no pod counts as ready."""
    counts = {
        value["name"].lower(): value_at(value, "fieldValue.integer")
        for value in value_at(report, "statusFeedback.values") or []
    }
    if any(counts.get(name) == 0 for name in _DESIRED):
        return True

    ready = [counts[name] for name in _READY if counts.get(name) is not None]
    if ready:
        return any(ready)

    # Kubernetes omits a count of 0, and the agent then omits its value.
    is_synced = condition({"status": report}, "StatusFeedbackSynced").get("status") == "True"
    return False if (counts or is_synced) and _asks_for_readiness(work, report) else None


def _asks_for_readiness(work: Object, report: Object) -> bool:
    resource = report.get("resourceMeta") or {}
    for config in value_at(work, "spec.manifestConfigs") or []:
        identifier = config.get("resourceIdentifier") or {}
        if any(identifier.get(key) != resource.get(key) for key in ("resource", "name")):
            continue

        for rule in config.get("feedbackRules") or []:
            names = {path["name"].lower() for path in rule.get("jsonPaths") or []}
            is_well_known = (
                rule.get("type") == "WellKnownStatus" and resource["kind"] == "Deployment"
            )
            if is_well_known or not names.isdisjoint(_READY):
                return True
    return False

"""The rules for the placements and works of Open Cluster Management."""

from collections.abc import Iterator
from fnmatch import fnmatchcase

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.for_systems.federation import NO_FAILOVER, NOT_PLACED, REJECTED
from pytest_k8sha.lint.manifest_set import CLUSTER_SCOPED

CLUSTER = "cluster.open-cluster-management.io"
WORK = "work.open-cluster-management.io"
LOST = (f"{CLUSTER}/unreachable", f"{CLUSTER}/unavailable")
"""The taints that the hub puts on a lost cluster."""
_IDENTITY = ("apiVersion", "kind", "metadata.namespace", "metadata.name")


@lint_rule(NOT_PLACED, NO_FAILOVER, REJECTED, kinds=[(CLUSTER, "Placement")])
def placement(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Reports cluster sets that are not bound, and tolerations that are invalid or keep a lost cluster selected."""
    spec = obj.get("spec") or {}
    at = FieldPath(obj, ("spec",))
    bound = scope.by_name(CLUSTER, "ManagedClusterSetBinding", obj["metadata"]["namespace"])
    if bound and spec.get("clusterSets") and not bound.keys() & set(spec["clusterSets"]):
        message = f"none of its clusterSets is bound to its namespace, which binds {', '.join(sorted(bound))}"
        remedy = "name a bound set, or create a ManagedClusterSetBinding for the set"
        yield NOT_PLACED.failed("set-not-bound", at / "clusterSets", message, remedy, "warning")

    for index, toleration in enumerate(spec.get("tolerations") or []):
        key = toleration.get("key")
        value = toleration.get("value")
        exists = toleration.get("operator") == "Exists"
        tolerates_loss = (
            (not key or key in LOST)
            and not value
            and toleration.get("effect") in {None, "", "NoSelect"}
        )
        is_invalid = bool(value) if exists else not key
        if is_invalid:
            message = "it selects no cluster: a toleration needs a key with Equal, and must have no value with Exists"
            remedy = "remove the value" if exists else "add a key"
            yield REJECTED.failed("invalid-toleration", at / "tolerations" / index, message, remedy)
        elif (
            tolerates_loss
            and spec.get("numberOfClusters")
            and toleration.get("tolerationSeconds") is None
        ):
            message = "it tolerates a lost cluster without a time limit, so no other cluster is selected in its place"
            remedy = "set tolerationSeconds"
            yield NO_FAILOVER.failed(
                "tolerates-loss", at / "tolerations" / index, message, remedy, "warning"
            )


@lint_rule(REJECTED, kinds=[(CLUSTER, "ManagedClusterSetBinding")])
def binding(obj: Object, _: Scope) -> Iterator[Finding]:
    """Reports a ManagedClusterSetBinding that is not named after its set."""
    cluster_set = value_at(obj, "spec.clusterSet")
    if cluster_set and cluster_set != name_of(obj):
        message = "the webhook rejects it: its name differs from spec.clusterSet"
        yield REJECTED.failed(
            "binding-name", FieldPath(obj, ("metadata", "name")), message, f"name it {cluster_set}"
        )


@lint_rule(REJECTED, kinds=[(WORK, "ManifestWork"), (WORK, "ManifestWorkReplicaSet")])
def work(obj: Object, _: Scope) -> Iterator[Finding]:
    """Yields the mistakes of a ManifestWork, or of the template of one."""
    path = ("spec",) if obj["kind"] == "ManifestWork" else ("spec", "manifestWorkTemplate")
    spec = value_at(obj, ".".join(path)) or {}
    at = FieldPath(obj, path)

    manifests = value_at(spec, "workload.manifests") or []
    identities = [_identity_of(manifest) for manifest in manifests]
    are_named = all(_has_fixed_name(manifest) for manifest in manifests)
    if not identities or not are_named or len(set(identities)) < len(identities):
        message = (
            "the webhook rejects it: it has no manifests, a duplicate, or one without a fixed name"
        )
        remedy = "list each object once under workload.manifests, with metadata.name and without generateName"
        yield REJECTED.failed("invalid-manifests", at / "workload", message, remedy)
        return

    for index, config in enumerate(spec.get("manifestConfigs") or []):
        target = config["resourceIdentifier"]
        if not any(_identifies(target, identity) for identity in identities):
            message = f"no manifest matches the resourceIdentifier {target['name']}, so its settings have no effect"
            code = f"config-unmatched:{target['name']}"
            remedy = "write the group, namespace and name of a manifest"
            yield REJECTED.failed(code, at / "manifestConfigs" / index, message, remedy, "warning")


def _identity_of(manifest: Object) -> tuple[str, ...]:
    return tuple(value_at(manifest, field) or "" for field in _IDENTITY)


def _has_fixed_name(manifest: Object) -> bool:
    has_name = bool(value_at(manifest, "metadata.name"))
    return has_name and not value_at(manifest, "metadata.generateName")


def _identifies(target: Object, identity: tuple[str, ...]) -> bool:
    """Whether a resourceIdentifier, which may have wildcards, matches a manifest."""
    api_version, kind, namespace, name = identity
    group = api_version.rpartition("/")[0]
    if group != (target.get("group") or "") or not fnmatchcase(name, target["name"]):
        return False
    if not namespace or kind in CLUSTER_SCOPED:
        return True
    return fnmatchcase(namespace, target.get("namespace") or "")


LINT_RULES = [LintRules.of(__name__)]
RULES = LINT_RULES[0].objects

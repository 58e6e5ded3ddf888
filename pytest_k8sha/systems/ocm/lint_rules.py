"""The rules for the placements and works of Open Cluster Management."""

from collections.abc import Iterator
from fnmatch import fnmatchcase

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, name_of, value_at
from pytest_k8sha.rules.lint.federation import NO_FAILOVER, NOT_PLACED, REJECTED

CLUSTER, WORK = "cluster.open-cluster-management.io", "work.open-cluster-management.io"
LOST = (f"{CLUSTER}/unreachable", f"{CLUSTER}/unavailable")
"""The taints that the hub puts on a lost cluster."""


@lint_rule(NOT_PLACED, NO_FAILOVER, kinds=[(CLUSTER, "Placement")])
def placement(obj: Object, scope: Scope) -> Iterator[Finding]:
    spec, at = obj.get("spec") or {}, FieldPath(obj, ("spec",))
    bound = scope.by_name(CLUSTER, "ManagedClusterSetBinding", obj["metadata"]["namespace"])
    if bound and spec.get("clusterSets") and not bound.keys() & set(spec["clusterSets"]):
        message = f"none of its clusterSets is bound to its namespace, which binds {', '.join(sorted(bound))}"
        remedy = "name a bound set, or create a ManagedClusterSetBinding for the set"
        yield NOT_PLACED.failed("set-not-bound", at / "clusterSets", message, remedy, "warning")
    for index, toleration in enumerate(spec.get("tolerations") or [] if spec.get("numberOfClusters") else []):
        matches = toleration["key"] in LOST if toleration.get("key") else toleration.get("operator") == "Exists"
        if matches and toleration.get("effect", "NoSelect") == "NoSelect" and "tolerationSeconds" not in toleration:
            message = "it tolerates a lost cluster without a time limit, so no other cluster is selected in its place"
            remedy = "set tolerationSeconds"
            yield NO_FAILOVER.failed("tolerates-loss", at / "tolerations" / index, message, remedy, "warning")


@lint_rule(REJECTED, kinds=[(CLUSTER, "ManagedClusterSetBinding")])
def binding(obj: Object, _: Scope) -> Iterator[Finding]:
    if (cluster_set := value_at(obj, "spec.clusterSet")) and cluster_set != name_of(obj):
        message = "the webhook rejects it: its name differs from spec.clusterSet"
        yield REJECTED.failed("binding-name", FieldPath(obj, ("metadata", "name")), message, f"name it {cluster_set}")


@lint_rule(REJECTED, kinds=[(WORK, "ManifestWork"), (WORK, "ManifestWorkReplicaSet")])
def work(obj: Object, _: Scope) -> Iterator[Finding]:
    path = ("spec",) if obj["kind"] == "ManifestWork" else ("spec", "manifestWorkTemplate")
    spec, at = value_at(obj, ".".join(path)) or {}, FieldPath(obj, path)
    metas = [manifest.get("metadata") or {} for manifest in value_at(spec, "workload.manifests") or []]
    if not metas or not all(meta.get("name") for meta in metas):
        message = "the webhook rejects it: it has no manifests, or one without a name"
        remedy = "list the objects under workload.manifests, each with metadata.name"
        yield REJECTED.failed("invalid-manifests", at / "workload", message, remedy)
        return
    for index, config in enumerate(spec.get("manifestConfigs") or []):
        name, namespace = config["resourceIdentifier"]["name"], config["resourceIdentifier"].get("namespace") or "*"
        candidates = (meta for meta in metas if fnmatchcase(meta["name"], name))
        if not any(fnmatchcase(meta.get("namespace", namespace), namespace) for meta in candidates):
            message = f"no manifest matches the resourceIdentifier {name}, so its strategy and rules have no effect"
            code, remedy = f"config-unmatched:{name}", "write the name and the namespace of one of the manifests"
            yield REJECTED.failed(code, at / "manifestConfigs" / index, message, remedy, "warning")


LINT_RULES = [LintRules.of(__name__)]
RULES = LINT_RULES[0].objects

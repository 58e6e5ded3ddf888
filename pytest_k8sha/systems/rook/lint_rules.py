"""The rules of ``k8sha lint`` for the clusters, pools and storage classes of Rook."""

import re
from collections.abc import Iterator

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED, STORAGE, VERSIONS

GROUP = "ceph.rook.io"
OLDEST_CEPH = 19
"""The oldest major version that the newest supported Rook runs."""


@lint_rule(IGNORED, VERSIONS, kinds=[(GROUP, "CephCluster")])
def _cluster(cluster: Object, _: Scope) -> Iterator[Finding]:
    at = FieldPath(cluster, ("spec",))
    if "pgHealthCheckTimeout" in (value_at(cluster, "spec.disruptionManagement") or {}):
        location = at / "disruptionManagement" / "pgHealthCheckTimeout"
        message = "Rook no longer implements this field"
        yield IGNORED.failed(
            "removed-setting:pgHealthCheckTimeout", location, message, "remove it", "note"
        )

    version = re.search(r"ceph/ceph:v(\d+)", value_at(cluster, "spec.cephVersion.image") or "")
    # The release before that still runs under recent operators.
    if version and int(version[1]) < OLDEST_CEPH - 1:
        message = f"Rook 1.19 and later need at least Ceph {OLDEST_CEPH}, and do not start Ceph {version[1]}"
        remedy = "use a release that your operator supports; upgrade a running cluster as Rook's guide describes"
        yield VERSIONS.failed("old-ceph", at / "cephVersion" / "image", message, remedy, "warning")


@lint_rule(STORAGE, kinds=[(GROUP, "CephBlockPool")])
def _pool(pool: Object, scope: Scope) -> Iterator[Finding]:
    """Compares the hosts that a pool needs with those of a cluster that lists its nodes."""
    spec = pool.get("spec") or {}
    chunks = sum(
        value_at(spec, f"erasureCoded.{name}") or 0 for name in ("dataChunks", "codingChunks")
    )
    copies = (value_at(spec, "replicated.size") or 0) // (
        value_at(spec, "replicated.replicasPerFailureDomain") or 1
    )
    for cluster in scope.by_name(GROUP, "CephCluster", pool["metadata"]["namespace"]).values():
        storage = value_at(cluster, "spec.storage") or {}
        is_listed = not storage.get("useAllNodes") and not storage.get("storageClassDeviceSets")
        nodes = len(storage.get("nodes") or []) if is_listed else 0
        needed = chunks or copies
        if 0 < nodes < needed and spec.get("failureDomain", "host") == "host":
            message = f"it needs {needed} hosts, but CephCluster {cluster['metadata']['name']} stores data on {nodes}"
            location = FieldPath(pool, ("spec", "erasureCoded" if chunks else "replicated"))
            remedy = "add nodes to spec.storage.nodes of the CephCluster"
            yield STORAGE.failed("few-hosts", location, message, remedy, "error")


@lint_rule(STORAGE, kinds=[("storage.k8s.io", "StorageClass")])
def _storage_class(storage_class: Object, scope: Scope) -> Iterator[Finding]:
    # Rook puts its operator's namespace first.
    if not storage_class["provisioner"].endswith(".rbd.csi.ceph.com"):
        return

    parameters = storage_class.get("parameters") or {}
    at = FieldPath(storage_class, ("parameters",))
    namespace = parameters.get("clusterID", "")
    name = parameters.get("pool")
    pools = scope.by_name(GROUP, "CephBlockPool", namespace)
    by_name = {value_at(pool, "spec.name") or key: pool for key, pool in pools.items()}
    if name in by_name and value_at(by_name[name], "spec.erasureCoded.dataChunks"):
        message = f"pool {name} is erasure coded, and cannot hold the metadata of RBD images"
        remedy = f"set dataPool: {name}, and name a replicated pool in pool"
        yield STORAGE.failed("erasure-coded-metadata", at / "pool", message, remedy, "error")


LINT_RULES = [LintRules.of(__name__)]

"""The rules for the numbers of Ceph's daemons and copies."""

from collections.abc import Iterator

from pytest_k8sha.checks.availability.stateful.storage import COPIES
from pytest_k8sha.extension import Object, Problem
from pytest_k8sha.systems.rook.fixes import DAEMONS


def spec_problems(obj: Object) -> Iterator[Problem]:
    """Yields the problems that the manifest of a cluster, a pool, a file system or an object store shows."""
    if obj["kind"] == "CephBlockPool":
        yield from block_pool_problems(obj)
    elif obj["kind"] != "CephCluster":
        yield from store_problems(obj)
    elif not skip_external(obj):
        yield from daemon_problems(obj["spec"])


def daemon_problems(spec: Object) -> Iterator[Problem]:
    for name, (minimum, default) in DAEMONS.items():
        count = int((spec.get(name) or {}).get("count") or default)
        if count < minimum:
            yield Problem(f"{count} {name} of {minimum} required", f"few-daemons:{name}")
        if count > 1 and (spec.get(name) or {}).get("allowMultiplePerNode"):
            field = f"spec.{name}.allowMultiplePerNode"
            remedy = f"first provide {count} nodes that can run a {name}, then set {field}: false"
            message = f"{field} lets all {name} daemons run on one node"
            yield Problem(message, f"daemons-may-share-node:{name}", remedy=remedy)


def skip_external(cluster: Object) -> str:
    """Returns why a CephCluster is skipped, or "" if it is judged."""
    external = (cluster["spec"].get("external") or {}).get("enable")
    if not external:
        return ""
    return "it is an external cluster (spec.external), so the resource does not list its daemons"


def block_pool_problems(pool: Object) -> Iterator[Problem]:
    yield from _redundancy_problems(pool["spec"], "")
    yield from _phase_problems(pool)


def _redundancy_problems(pool: Object, name: str) -> Iterator[Problem]:
    """Yields the problems of a pool's spec. ``name`` is its field in a file system or an object store."""
    where, suffix = (f" in {name}", f":{name}") if name else ("", "")
    replicated = pool.get("replicated") or {}
    coding = (pool.get("erasureCoded") or {}).get("codingChunks")
    size = int(replicated.get("size") or 0)
    # Two coding chunks survive two losses, as three copies do.
    if coding and coding < COPIES - 1:
        remedy = "an erasure code cannot be changed: create a pool with codingChunks: 2 or more, and migrate the data"
        yield Problem(f"{coding} coding chunk{where}", f"few-coding-chunks{suffix}", remedy=remedy)
    elif not coding and size < COPIES:
        yield Problem(f"{size} copies{where}", f"few-copies{suffix}")

    if pool.get("failureDomain") == "osd":
        remedy = (
            "first add hosts with OSDs until there is one for each copy or chunk; then set failureDomain: host (with "
            "enableCrushUpdates: true, which moves data), or migrate to a new pool if this one is erasure coded"
        )
        message = f"failureDomain is osd{where}, so all copies or chunks may be on one node"
        yield Problem(message, f"failure-domain-osd{suffix}", remedy=remedy)
    elif 1 < size <= int(replicated.get("replicasPerFailureDomain") or 1):
        message = f"replicasPerFailureDomain puts all copies{where} into one failure domain"
        remedy = "migrate to a pool that spans three failure domains"
        yield Problem(message, f"single-failure-domain{suffix}", remedy=remedy)


def _phase_problems(obj: Object) -> Iterator[Problem]:
    if (obj.get("status") or {}).get("phase") == "Failure":
        yield Problem(
            "its phase is Failure",
            "phase-failure",
            remedy="read its events and the log of Rook's operator",
        )


def own_pools(store: Object) -> dict[str, Object]:
    """Returns the pools of a file system or an object store by field, except those shared with other stores."""
    spec = store["spec"]
    pools = {name: spec.get(name) or {} for name in ("metadataPool", "dataPool")}
    pools |= {f"dataPools[{index}]": pool for index, pool in enumerate(spec.get("dataPools") or [])}
    return {
        name: pool
        for name, pool in pools.items()
        if (pool.get("replicated") or {}).get("size")
        or (pool.get("erasureCoded") or {}).get("codingChunks")
    }


def store_problems(store: Object) -> Iterator[Problem]:
    for name, pool in own_pools(store).items():
        yield from _redundancy_problems(pool, name)
    yield from _phase_problems(store)

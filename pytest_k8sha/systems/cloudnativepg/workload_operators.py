"""Where a CloudNativePG Cluster configures its pods, and how the operator handles a drain."""

from pytest_k8sha.extension import WorkloadOperator

CLOUDNATIVE_PG = ("postgresql.cnpg.io", "Cluster")

_FIELDS = {
    "replicas": "spec.instances",
    "topologySpreadConstraints": "spec.topologySpreadConstraints",
    "affinity": "spec.affinity",
    "nodeSelector": "spec.affinity.nodeSelector",
    "resources": "spec.resources",
    "image": "spec.imageName",
}
_DRAIN = "CloudNativePG switches over to a replica when the primary's node is drained"

WORKLOAD_OPERATORS = [
    WorkloadOperator(fields={CLOUDNATIVE_PG: _FIELDS}, drain_handling={CLOUDNATIVE_PG: _DRAIN})
]

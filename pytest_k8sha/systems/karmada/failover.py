"""What Karmada needs before it moves replicas off a lost cluster."""

import json

TAINT_POLICY = {
    "apiVersion": "policy.karmada.io/v1alpha1",
    "kind": "ClusterTaintPolicy",
    "metadata": {"name": "evict-lost-clusters"},
    "spec": {
        "addOnConditions": [
            {"conditionType": "Ready", "operator": "NotIn", "statusValues": ["True"]}
        ],
        "removeOnConditions": [
            {"conditionType": "Ready", "operator": "In", "statusValues": ["True"]}
        ],
        "taints": [{"key": "failover.karmada.io/cluster-lost", "effect": "NoExecute"}],
    },
}
REMEDY = (
    "Karmada fails over nothing by default. The following makes it evict every workload from a cluster that is not "
    "ready, so first give those that must stay, such as databases, a toleration in placement.clusterTolerations. "
    "Start karmada-controller-manager with --feature-gates=Failover=true --enable-no-execute-taint-eviction=true, "
    f"start karmada-webhook with --allow-no-execute-taint-policy=true, and apply on the hub: {json.dumps(TAINT_POLICY)}"
)

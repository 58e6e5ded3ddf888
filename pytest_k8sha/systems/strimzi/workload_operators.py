"""Where Strimzi's resources configure their pods, and how Strimzi handles a drain."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pytest_k8sha.extension import WorkloadOperator

KAFKA = ("kafka.strimzi.io", "Kafka")
KAFKA_NODE_POOL = ("kafka.strimzi.io", "KafkaNodePool")
STRIMZI_POD_SET = ("core.strimzi.io", "StrimziPodSet")


def _kafka_of(labels: Mapping[str, str]) -> Mapping[str, Any]:
    """Returns a reference to the Kafka of a node pool's pods. Node pools name it only in a label."""
    if "strimzi.io/pool-name" not in labels or "strimzi.io/cluster" not in labels:
        return {}
    return {"apiVersion": f"{KAFKA[0]}/v1", "kind": KAFKA[1], "name": labels["strimzi.io/cluster"]}


WORKLOAD_OPERATORS = [
    WorkloadOperator(
        fields={
            KAFKA_NODE_POOL: {
                "replicas": "spec.replicas",
                "topologySpreadConstraints": "spec.template.pod.topologySpreadConstraints",
                "affinity": "spec.template.pod.affinity",
                "resources": "spec.resources",
            }
        },
        pod_lists={STRIMZI_POD_SET: "spec.pods"},
        drain_handling={
            KAFKA: "Strimzi uses such a budget with its Drain Cleaner, which restarts the pods of a drained node"
        },
        owner_by_labels=_kafka_of,
    )
]

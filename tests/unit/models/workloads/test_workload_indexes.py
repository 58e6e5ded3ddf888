"""Which workloads of an inventory should run, and what importing the rules loads."""

from __future__ import annotations

import sys

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.models.workloads.model import Inventory, Workload


def test_a_workload_wants_the_minimum_of_its_autoscaler_and_none_at_zero() -> None:
    web, idle = (
        Workload(
            {
                "kind": "Deployment",
                "metadata": {"name": name, "namespace": "shop"},
                "spec": {"replicas": count},
            }
        )
        for name, count in (("web", 5), ("idle", 0))
    )
    target = {"kind": "Deployment", "name": "web"}
    scaler = {
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"scaleTargetRef": target, "minReplicas": 3},
    }
    inventory = Inventory(workloads=[web, idle], autoscalers=[scaler])
    assert inventory.wanted(web) == 3
    assert inventory.scalable == [web]


def test_system_namespaces_are_loaded_on_first_use() -> None:
    program = (
        "import sys; from pytest_k8sha.models.workloads import namespaces; "
        "print('pytest_k8sha.systems' in sys.modules, namespaces.is_system('rook-ceph'))"
    )
    assert processes.run([sys.executable, "-c", program], timeout=60).stdout.split() == [
        "False",
        "True",
    ]

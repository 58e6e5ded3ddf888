"""Faults spare the control plane, whichever label its distribution gives it."""

from unittest.mock import Mock

import pytest

from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.experiments.databases import faults
from pytest_k8sha.experiments.faults.blocks.members import WorkloadMembers
from pytest_k8sha.experiments.faults.blocks.nodes import NodeFaults

pytestmark = pytest.mark.parametrize("role", ["control-plane", "master", "controlplane", "etcd"])


def node(name, role):
    return {"metadata": {"name": name, "labels": {f"node-role.kubernetes.io/{role}": "true"}}}


def test_a_node_or_zone_loss_spares_it(role):
    cluster = Mock()
    cluster.resource().list.return_value = [node("server", role), node("agent", "worker")]
    assert NodeFaults(WorkloadMembers(cluster, {}), [])._spared() == {"server"}


def test_the_node_of_a_primary_is_not_partitioned_if_it_runs_the_control_plane(role):
    cluster, database = Mock(), Mock(namespace="shop", members=lambda: ["db-0", "db-1"])
    cluster.resource().get.side_effect = [{"spec": {"nodeName": "server"}}, node("server", role)]
    with pytest.raises(NotEvaluated, match="control plane node server"):
        faults.experiments(cluster, database, "db-0", faults.WITH_NODE, 60)

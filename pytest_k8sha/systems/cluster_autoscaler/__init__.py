"""Support for Cluster Autoscaler."""

from pytest_k8sha.extension import System

PRIORITIES = "cluster-autoscaler-priority-expander"

SYSTEM = System("Cluster Autoscaler", __name__)

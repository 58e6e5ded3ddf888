"""Support for etcd: the health of its members, its snapshots, and restores."""

from pytest_k8sha.extension import System

SYSTEM = System("etcd", __name__)

"""Support for kubeadm's configuration."""

from pytest_k8sha.extension import System

SYSTEM = System("kubeadm", __name__)

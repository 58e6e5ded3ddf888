"""Support for NGINX Ingress Controller by F5."""

from pytest_k8sha.extension import System

SYSTEM = System("NGINX Ingress Controller by F5", __name__)

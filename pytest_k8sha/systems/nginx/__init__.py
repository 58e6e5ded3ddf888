"""Support for the nginx image, and for the annotations of ingress-nginx."""

from pytest_k8sha.extension import System

SYSTEM = System("nginx", __name__)

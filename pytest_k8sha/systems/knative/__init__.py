"""Support for Knative Serving."""

from pytest_k8sha.extension import AddOn, System

SYSTEM = System("Knative Serving", __name__, provides=[AddOn(namespaces=["knative-*"])])

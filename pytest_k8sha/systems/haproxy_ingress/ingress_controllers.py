"""The HAProxy Kubernetes Ingress Controller."""

from pytest_k8sha.rules.workloads.ingresses import IngressController

INGRESS_CONTROLLERS = [
    IngressController("haproxy.org/ingress-controller", service_labels="app.kubernetes.io/name=kubernetes-ingress")
]

"""The HAProxy Kubernetes Ingress Controller."""

from pytest_k8sha.extension import IngressController

INGRESS_CONTROLLERS = [
    IngressController(
        "haproxy.org/ingress-controller", service_labels="app.kubernetes.io/name=kubernetes-ingress"
    )
]

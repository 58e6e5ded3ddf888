"""The Kong Ingress Controller."""

from pytest_k8sha.extension import IngressController

INGRESS_CONTROLLERS = [
    IngressController(
        "ingress-controllers.konghq.com/kong", service_labels="app.kubernetes.io/name=kong"
    )
]

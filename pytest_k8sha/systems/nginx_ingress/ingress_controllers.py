"""The NGINX Ingress Controller.

https://docs.nginx.com/nginx-ingress-controller/configuration/ingress-resources/basic-configuration/
"""

from pytest_k8sha.extension import IngressController

CONTROLLER = "nginx.org/ingress-controller"

INGRESS_CONTROLLERS = [
    IngressController(
        CONTROLLER,
        service_labels="app.kubernetes.io/name=nginx-ingress",
        serves_secrets=(CONTROLLER,),
    )
]

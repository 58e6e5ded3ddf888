"""The rules of ``k8sha lint`` for Istio. They apply to every version of its APIs."""

from pytest_k8sha.rules.lint.system_rules import LintRules
from pytest_k8sha.systems.istio import access_rules, destinations, installation_rules, routes
from pytest_k8sha.systems.istio.mesh_objects import INSTALL, NETWORKING, SECURITY

ISTIO_RULES = LintRules(
    objects={
        (NETWORKING, "VirtualService"): routes.virtual_service,
        (NETWORKING, "Gateway"): routes.gateway,
        (NETWORKING, "DestinationRule"): destinations.destination_rule,
        (NETWORKING, "ServiceEntry"): destinations.service_entry,
        (SECURITY, "AuthorizationPolicy"): access_rules.authorization_policy,
        (SECURITY, "RequestAuthentication"): access_rules.request_authentication,
        (SECURITY, "PeerAuthentication"): access_rules.peer_authentication,
        (INSTALL, "IstioOperator"): installation_rules.operator,
        ("cert-manager.io", "Certificate"): installation_rules.ca_certificate,
    }
)
LINT_RULES = [ISTIO_RULES]

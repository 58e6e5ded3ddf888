# AVL-SEL-002 checks the parents and backends of routes.
HTTPRoute.gateway.networking.k8s.io:
  limits:
  - at: spec.rules[].timeouts
    less: backendRequest
    than: request
    or_equal: true
    severity: error
    effect: the API server refuses the route
BackendTLSPolicy.gateway.networking.k8s.io:
  references:
  - {at: "spec.targetRefs[].name", to: Service, effect: the gateway connects without TLS}
  - at: spec.targetRefs[].name
    to: Service
    member: sectionName
    requires: spec.ports[].name
    effect: the gateway connects without TLS
  - {at: "spec.validation.caCertificateRefs[].name", to: ConfigMap Secret, effect: requests to the backend fail}

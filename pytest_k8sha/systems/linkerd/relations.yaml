AuthorizationPolicy.policy.linkerd.io HTTPLocalRateLimitPolicy.policy.linkerd.io:
  references:
  - at: spec.targetRef.name
    to: Server.policy.linkerd.io HTTPRoute.policy.linkerd.io HTTPRoute.gateway.networking.k8s.io
    effect: the policy applies to nothing
AuthorizationPolicy.policy.linkerd.io:
  references:
  - at: spec.requiredAuthenticationRefs[].name
    to: MeshTLSAuthentication.policy.linkerd.io NetworkAuthentication.policy.linkerd.io ServiceAccount
    effect: the policy authorizes no client
ServerAuthorization.policy.linkerd.io:
  references:
  - {at: spec.server.name, to: Server.policy.linkerd.io, together: true, effect: it authorizes nothing}
HTTPRoute.policy.linkerd.io:
  references:
  - {at: "spec.{parentRefs[],rules[].backendRefs[]}.name", to: Service Server.policy.linkerd.io, effect: the route does not work}
  limits:
  - {at: "spec.rules[].timeouts", less: backendRequest, than: request, or_equal: true, severity: error, effect: Linkerd refuses the route}

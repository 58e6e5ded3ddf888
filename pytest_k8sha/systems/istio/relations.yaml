VirtualService.networking.istio.io:
  references:
  - at: spec.{http,tls,tcp}[].{route[].destination,mirror,mirrors[].destination}.host
    to: Service
    form: &host (?P<name>[a-z0-9-]+)(\.(?P<namespace>[a-z0-9-]+)\.svc\.cluster\.local)?
    together: true
    effect: requests to it fail
    rule: LNT-031
    code: no-host:{name}
  - at: spec.gateways[]
    to: Gateway.networking.istio.io
    form: (?:(?P<namespace>[a-z0-9-]+)/)?(?P<name>[a-z0-9-]+)
    built_in: [mesh]
    together: true
    effect: no gateway gets its routes
    rule: LNT-032
    code: no-gateway:{name}
  - at: spec.http[].delegate.name
    to: VirtualService.networking.istio.io
    effect: the route is ignored
  limits:
  - at: spec.http[retries.attempts]
    less: retries.perTryTimeout
    than: timeout
    effect: a request that times out is never retried
    rule: LNT-014
    code: no-time-to-retry
DestinationRule.networking.istio.io:
  references:
  - {at: spec.host, to: Service, form: *host, effect: its settings apply to no request}
  claims:
  - at: spec[trafficPolicy][!workloadSelector][!exportTo].host
    resource: the traffic policy of {name}
    effect: Istio uses only the older one
Gateway.networking.istio.io:
  references:
  - at: spec.servers[].tls.credentialName
    to: Secret
    any_namespace: true  # that of the gateway's pods
    effect: the server accepts no connection
AuthorizationPolicy.security.istio.io RequestAuthentication.security.istio.io:
  references:
  - at: spec.{targetRef,targetRefs[]}.name
    to: Gateway.gateway.networking.k8s.io Service ServiceEntry.networking.istio.io
    confused_with: Gateway.networking.istio.io
    effect: the policy protects nothing

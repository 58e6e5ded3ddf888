IngressRoute.traefik.io:
  references:
  - {at: "spec.routes[].services[].name", to: Service TraefikService.traefik.io, together: true, effect: &dropped Traefik drops the route}
  - at: spec.routes[].services[].name
    to: Service
    member: port
    requires: spec[!externalName].ports[].{port,name}
    effect: *dropped
  - {at: "spec.routes[].middlewares[].name", to: Middleware.traefik.io, effect: *dropped}
  - {at: spec.tls.options.name, to: TLSOption.traefik.io, built_in: [default], effect: Traefik closes every TLS connection for the route's host}
  - {at: spec.tls.secretName, to: Secret, effect: clients get the default certificate}
IngressRouteTCP.traefik.io:
  references:
  - {at: "spec.routes[].services[].name", to: Service, together: true, effect: no connection reaches it}

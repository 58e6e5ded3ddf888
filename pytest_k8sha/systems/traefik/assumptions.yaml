system: Traefik
source: https://github.com/traefik/traefik
versions: [v3.0.0, v3.7.9]
groups: [traefik.io]
page: availability.md
read: the Middlewares that an Ingress names
assumed:
  controller:
    is: traefik.io/ingress-controller
    at: pkg/provider/kubernetes/ingress/kubernetes.go
    says: "`spec.controller` of its IngressClass"
  attempts:
    is: attempts
    text: json:"attempts
    at: pkg/config/dynamic/middlewares.go
    says: the field of `spec.retry` of a Middleware that counts the attempts, the first one included
  writes:
    is: [retryNonIdempotentMethod, status]
    text: [retryNonIdempotentMethod, json:"status]
    at: pkg/config/dynamic/middlewares.go
    since: v3.7.0
    says: a write is repeated when both are set, and its answer has one of the statuses
  route_references:
    is: [services, middlewares, options]
    at: https://github.com/traefik/traefik/blob/fd5a576df2e8aeb0bfc8a96b6ef6e60a61f7ec0a/pkg/provider/kubernetes/crd/traefikio/v1alpha1/ingressroute.go
    says: name objects in the namespace of the IngressRoute, unless they give another
not_judged:
- Middlewares of an entry point, and those that a `chain` names
- IngressRoutes, and Ingresses of the class `ingress-nginx` that Traefik serves in its place

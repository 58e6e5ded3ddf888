system: Linkerd
source: https://linkerd.io/2/reference/authorization-policy
versions: []
groups:
- linkerd.io
- smi-spec.io
page: service-meshes.md
read: its policies, routes, profiles, Links and mirrored Services, and TrafficSplits
levels: [manifests, state, behaviour]
ran: edge-26.8.3 on one node, without the failover experiment
notes:
- >-
  FLT-MSH-001 needs linkerd-smi and the deprecated linkerd-failover extension. It also needs a Link that has the other
  cluster's name in the fleet, or the address of its gateway.
- >-
  AVL-MSH-002 stops the destination, policy and identity containers. Linkerd's proxies look a Service up on first use,
  and again after 5 s without a request (`proxy.outboundDiscoveryCacheUnusedTimeout`). Such a request fails without the
  control plane. No setting prevents that for a first request, so the result lists these failures as skipped.
lint:
  LNT-040: what the API server or Linkerd's webhook rejects, such as an unquoted port in a Link
  LNT-041: a Link without credentials, a selector, or the details of its gateway
  LNT-042: a Server for a port that its pods do not declare
  LNT-043: weights that are all 0, a backend with a wrong port, and a ServiceProfile that hides an HTTPRoute
  LNT-044: >-
    `linkerd.io/inject` or the default inbound policy as a label, outside the pod template, or with an invalid value
assumed:
  policies:
    is:
    - Server
    - ServerAuthorization
    - AuthorizationPolicy
    at: https://github.com/linkerd/website/blob/0d3c3685b2d1390ce6eaaa70214e76fd30370d58/linkerd.io/content/2-edge/reference/authorization-policy.md
    says: restrict inbound traffic in their own namespace
  no_proxy:
    is: linkerd.io/inject
    at: https://kyverno.io/policies/linkerd/prevent-linkerd-pod-injection-override/prevent-linkerd-pod-injection-override
    says: a pod with the value "disabled" gets no proxy
  default_policy:
    is: config.linkerd.io/default-inbound-policy
    at: https://github.com/linkerd/linkerd2/blob/b24cd4059841f8cee2fb7a9c2ac23a693c583579/policy-controller/k8s/index/src/inbound/index.rs
    says: replaces the cluster's policy for the ports that no Server selects; of several Servers, the oldest applies
  admission:
    is: requiredAuthenticationRefs
    at: https://github.com/linkerd/linkerd2/blob/b24cd4059841f8cee2fb7a9c2ac23a693c583579/policy-controller/runtime/src/admission.rs
    says: may name one identity and one NetworkAuthentication
  export:
    is: mirror.linkerd.io/exported
    at: https://github.com/linkerd/linkerd2/blob/b24cd4059841f8cee2fb7a9c2ac23a693c583579/multicluster/service-mirror/cluster_watcher.go
    says: the usual label of exported Services; a Link with no selector, or an empty one, mirrors none
  profile_first:
    is: ServiceProfile
    at: https://github.com/linkerd/website/blob/93f001753363bba09eafd81e290512f89f4697ed/linkerd.io/content/2-edge/reference/httproute.md
    says: takes precedence over the HTTPRoutes of its Service
  failover:
    is: [failover.linkerd.io/controlled-by, failover.linkerd.io/primary-service]
    at: https://github.com/linkerd/website/blob/93f001753363bba09eafd81e290512f89f4697ed/linkerd.io/content/2-edge/tasks/automatic-failover.md
    says: hand the weights of a TrafficSplit to the failover extension
  route_timeouts:
    is: backendRequest
    at: https://github.com/linkerd/linkerd2/blob/b24cd4059841f8cee2fb7a9c2ac23a693c583579/policy-controller/runtime/src/admission.rs
    says: the webhook refuses a route in which it exceeds `request`
  discovery_cache:
    is: outboundDiscoveryCacheUnusedTimeout
    at: https://github.com/linkerd/linkerd2/issues/10200
    says: a proxy forgets a Service after 5 s without a request, and then needs the control plane to reach it
  repeated_init_flags:
    is: [inbound-ports-to-ignore, subnets-to-ignore]
    at: https://github.com/linkerd/linkerd2-proxy-init/blob/02c62fcf59f714b7e5364faa44d236ebb7025cbe/proxy-init/cmd/root.go
    says: the values of repeated flags add up
not_judged:
- FLT-MSH-001 was not run, since the tests have neither linkerd-smi nor linkerd-failover
- Linkerd's CNI plugin, its high-availability mode, and requests of gRPC clients were not run
- certificates and their expiry, rate limits, EgressNetworks and external workloads
- the Secret of a Link, and the endpoints of remote discovery and of federated Services
- no test uses the real CRD of TrafficSplit
- traffic between clusters was not run; the Link of the tests leads to the same cluster

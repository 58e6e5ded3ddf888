system: Istio
source: https://istio.io/latest/docs/reference/config/security/authorization-policy/
versions: []
groups:
- istio.io
page: service-meshes.md
levels: [manifests, state, behaviour]
ran: 1.32-dev (eed52ebb66ad) with plain Envoy 1.40
read: routes, gateways, access policies, the mesh configuration and the names in remote secrets; in manifests, also IstioOperators
notes:
- >-
  The experiments are tested with two primaries on one network. Their sidecar is plain Envoy, without Istio's filters
  for metadata exchange, ALPN and metrics. The experiments need sidecar injection for a new namespace with the label
  `istio-injection` or `istio.io/rev`. In a mesh whose `discoverySelectors` exclude it, they are inconclusive.
- >-
  The checks read the mesh configuration only in `istio-system`, `istio-config`, `aks-istio-system` and the namespace of
  a registered sidecar injector.
- >-
  The lint rules apply to every API version. A finding is an error only if the files prove it.
lint:
  LNT-014: settings without effect, such as `consecutiveErrors`, or retries next to a fault
  LNT-030: what istiod refuses, such as `distribute` together with `failover`, or a DENY policy without rules
  LNT-031: >-
    a subset that is not defined or selects no pod, a wrong port, and a host such as `orders.shop`, which Istio does not
    complete
  LNT-032: what no request can match, such as a route behind a wider one, or a host that its Gateway does not serve
  LNT-033: locality settings without `outlierDetection`, and limits that keep traffic in a failed locality
  LNT-034: fault injection for every caller, and mirrored or retried writes
  LNT-035: >-
    tokens that are validated but not required, a policy that allows everything or selects no pod, and `from` and `to`
    in separate rules
  LNT-036: mistakes in IstioOperators, such as an unreachable primary or a separate root certificate for each cluster
assumed:
  root:
    is:
    - istio-system
    - istio-config
    - aks-istio-system
    says: the usual root namespaces, whose policies apply to the whole mesh
  not_enforced:
    is:
    - AUDIT
    - istio.io/dry-run
    says: the action and the annotation of policies that deny nothing
  no_proxy:
    is: sidecar.istio.io/inject
    at: https://istio.io/v1.1/docs/setup/kubernetes/additional-setup/sidecar-injection
    says: a pod with the value "false" gets no proxy
  http_rules:
    is: [ALLOW, DENY]
    at: https://github.com/istio/istio/blob/86c9f01fd735fb01d8192f5bcaf0d424afb7f14c/pilot/pkg/security/authz/model/model.go
    says: on a TCP port, an ALLOW rule with HTTP fields matches nothing, and a DENY rule applies without those fields
  mutual_tls:
    is: portLevelMtls
    at: https://github.com/istio/istio/blob/86c9f01fd735fb01d8192f5bcaf0d424afb7f14c/pilot/pkg/security/authn/policy_applier.go
    says: overrides the mode of the workload, which overrides those of the namespace and the mesh
  failover:
    is: outlierDetection
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/pilot/pkg/networking/core/loadbalancer/loadbalancer.go
    says: without it, only `distribute` has an effect
  failover_regions:
    is: failover
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/pkg/config/validation/agent/validation.go
    says: takes two different regions, and excludes `distribute`
  same_host:
    is: ServiceEntry
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/pilot/pkg/model/push_context.go
    says: a Service with the same host in the same namespace takes precedence
  remote_secret:
    is: istio/multiCluster
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/pkg/kube/multicluster/secretcontroller.go
    says: the label of a Secret whose keys are the ids of other clusters
  cluster_label:
    is: topology.istio.io/cluster
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/pilot/pkg/serviceregistry/util/label/label.go
    says: istiod adds it to each endpoint and proxy
  remote_management:
    is: externalIstiod
    at: https://github.com/istio/istio/blob/dc78f060eb0f06ded859f346c30482b8d6eb5086/manifests/charts/istio-control/istio-discovery/templates/deployment.yaml
    says: lets a primary manage the webhooks of remote clusters
  competing_servers:
    is: CheckDuplicates
    at: https://github.com/istio/istio/blob/86c9f01fd735fb01d8192f5bcaf0d424afb7f14c/pilot/pkg/model/gateway.go
    says: a gateway drops a TLS server with the port and a host of another, and a server whose protocol cannot share its port
  distribute:
    is: distribute
    at: https://github.com/istio/istio/blob/86c9f01fd735fb01d8192f5bcaf0d424afb7f14c/pilot/pkg/networking/core/loadbalancer/loadbalancer.go
    says: a locality without a weight gets no requests, even if the others fail
not_judged:
- the experiments in ambient mode, across several networks, and with a remote cluster
- Sidecars, EnvoyFilters, `exportTo`, and the Helm values of an installation
- on a cluster, a policy that selects no pod
- for which tenant reaches which, external authorizers, tokens, waypoints, gateways and EnvoyFilters

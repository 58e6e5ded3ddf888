system: Consul
source: https://github.com/hashicorp/consul-k8s
versions: [v2.0.3]
groups:
- consul.hashicorp.com
page: service-meshes.md
read: ServiceIntentions, ServiceResolvers, ServiceSplitters and ExportedServices; the condition Synced; mesh gateways
levels: [manifests, state]
ran: a 1.7.3 agent, only for the rules for resolvers and splitters
notes:
- >-
  The experiments run only where Consul mirrors Kubernetes namespaces. Service names are otherwise global, and the
  experiment's `server` could be one of yours. TEN-MSH-001 needs a Mesh with `allowEnablingPermissiveMutualTLS`.
  FLT-MSH-001 needs exactly one peering in each cluster, and assumes that it leads to the other. AVL-MSH-002 does not
  stop Consul's servers.
- >-
  `k8sha lint` also runs those of Consul's read-only checks that need no cluster.
lint:
  LNT-063: >-
    a peer without a peering, HTTP features on a TCP service, and intentions that allow where nothing denies by default
assumed:
  policies:
    is: ServiceIntentions
    at: control-plane/api/v1alpha1/serviceintentions_types.go
    says: control access to the service in `spec.destination`; a source has either an action or permissions
  no_proxy:
    is: consul.hashicorp.com/connect-inject
    at: control-plane/connect-inject/constants/annotations_and_labels.go
    says: a pod with the value "false" gets no proxy
  synced:
    is: Synced
    at: control-plane/api/v1alpha1/status.go
    says: the condition that shows whether Consul's servers have accepted an entry
  gateway:
    is: consul.hashicorp.com/gateway-kind
    at: charts/consul/templates/mesh-gateway-deployment.yaml
    says: has the value `mesh-gateway` on the pods of a mesh gateway
  pod_name:
    is: pod-name
    at: control-plane/connect-inject/constants/constants.go
    says: the metadata of a service instance by which the weights experiment selects a pod
not_judged:
- which tenant the sources and destinations of intentions belong to
- "the mesh experiments were not run: conda-forge has Consul 1.7.3, which answers `invalid config entry kind: service-intentions`; it confirmed only the rules for resolvers and splitters"
- the loss of Consul's servers, which also hold data outside the mesh

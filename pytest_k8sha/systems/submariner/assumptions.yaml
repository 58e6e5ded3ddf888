system: Submariner
source: https://github.com/submariner-io/lighthouse
versions: [v0.15.0, v0.18.1]
groups: [submariner.io]
page: service-meshes.md
read: Gateways and their connections, Clusters, Endpoints, the Submariner and Broker resources; its ServiceExports and ServiceImports
levels: [manifests, state, behaviour]
ran: v0.18.1 with VXLAN tunnels; the experiment has no automated test
notes:
- >-
  FLT-MSH-001 exports its Service from both clusters, and calls its `clusterset.local` name. The tests use two kind
  clusters.
assumed:
  source_namespace:
    is: lighthouse.submariner.io/sourceNamespace
    at: pkg/constants/constants.go
    says: the namespace of the service, on an import that Submariner keeps for itself
  copies:
    is: NAME-NAMESPACE
    text: 'fmt.Sprintf("%s-%s", serviceName, serviceNamespace)'
    at: pkg/agent/controller/service_import.go
    says: the name of an import that stands for the service on the broker, and is used by no pod
  gateway_status:
    is: [haStatus, statusFailure, connections]
    at: https://github.com/submariner-io/submariner-operator/blob/v0.18.1/pkg/embeddedyamls/yamls.go
    says: a gateway is `active` or `passive`, and only the active one has connections, which should be `connected`
  health_check:
    is: latencyRTT
    at: https://github.com/submariner-io/submariner/blob/v0.18.1/pkg/cableengine/syncer/syncer.go
    says: only a connection with a health check has this field; any other VXLAN tunnel is always `connected`
  globalnet:
    is: 242.0.0.0/8
    at: https://github.com/submariner-io/submariner-operator/blob/v0.18.1/pkg/discovery/globalnet/config_map.go
    says: the default range of Globalnet, of which each cluster gets 65,536 addresses by default
not_judged:
- IPsec, WireGuard and Globalnet were not run
- whether a standby gateway takes over
- the route agents, and whether pods on other nodes than the gateway's reach the tunnel
- the pods of Lighthouse and the rule that forwards `clusterset.local` to them, which only the experiment uses
- FLT-SUB-003 and FLT-SUB-004 ran against the real program only in set-ups that pass

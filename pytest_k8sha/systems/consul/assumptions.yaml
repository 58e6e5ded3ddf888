system: Consul
source: https://developer.hashicorp.com/consul/docs/v1.15.x/connect/config-entries/service-intentions
versions: []
groups:
- consul.hashicorp.com
page: network.md
read: the names of ServiceIntentions
assumed:
  policies:
    is: ServiceIntentions
    says: control access to the service in `spec.destination`, which has its own `namespace` field
  no_proxy:
    is: consul.hashicorp.com/connect-inject
    at: https://github.com/hashicorp/consul-k8s/blob/0089d2a20343682319ea82064f62e48309fae6fc/control-plane/connect-inject/constants/annotations_and_labels.go
    says: a pod with the value "false" gets no proxy
not_judged:
- the sources and destinations of intentions

system: Istio
source: https://istio.io/latest/docs/reference/config/security/authorization-policy/
versions: []
groups:
- istio.io
page: network.md
read: the names and namespaces of AuthorizationPolicies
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
not_judged:
- the selectors and rules of its policies
- a root namespace with another name
- PeerAuthentication

system: Linkerd
source: https://linkerd.io/2/reference/authorization-policy
versions: []
groups:
- linkerd.io
page: network.md
read: the names and namespaces of its policies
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
not_judged:
- the selectors and rules of its policies
- the default inbound policy

system: Hierarchical Namespace Controller
source: https://sigs.k8s.io/hierarchical-namespaces
versions: []
groups: [hnc.x-k8s.io]
page: tenancy-models.md
read: the HNCConfiguration; each HierarchyConfiguration, SubnamespaceAnchor and HierarchicalResourceQuota; the labels of namespaces
levels: [manifests, state, behaviour]
ran: v1.1.0, with simulated nodes
notes:
- >-
  In the tenancy model, the first namespace is the root, and each other one needs a SubnamespaceAnchor. Objects are
  created in the root, so a subnamespace has only what HNC propagates. The default template needs `--enable-hrq`, and an
  HNCConfiguration that propagates `networkpolicies` and `limitranges`.
- >-
  HNC protects the copies of a policy, and not its source. A user with the role `admin` in the root can delete it for
  the whole tree.
assumed:
  tree_label:
    is: .tree.hnc.x-k8s.io/depth
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/013d39531466b17acd01240d39609002577deaa9/docs/user-guide/concepts.md
    says: the suffix of the labels that name a namespace and each of its ancestors; HNC reverts changes to these labels
  own_depth:
    is: "0"
    text: "depth: 0"
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/013d39531466b17acd01240d39609002577deaa9/docs/user-guide/concepts.md
    says: the value of the label for the namespace itself; it grows by one with each ancestor, so the root has the highest
  inherited:
    is: hnc.x-k8s.io/inherited-from
    text: /inherited-from
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/v1.1.0/api/v1alpha2/hierarchy_types.go
    says: the label of a propagated object with the namespace of its source
  anchor_states:
    is: [Ok, Missing, Conflict, Forbidden]
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/v1.1.0/api/v1alpha2/subnamespace_anchor.go
    says: the `status.status` of an anchor; only the first is healthy
  always_propagated:
    is: [roles, rolebindings]
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/v1.1.0/api/v1alpha2/hnc_config.go
    says: the only resources that HNC propagates by default; the configuration must not list them
  quota_denial:
    is: exceeded hierarchical quota in namespace
    at: https://github.com/kubernetes-sigs/hierarchical-namespaces/blob/v1.1.0/internal/forest/namespacehrq.go
    says: how its webhook refuses what exceeds a HierarchicalResourceQuota
not_judged:
- whether an annotation keeps an object from being propagated; managed labels and annotations
- releases other than v1.1.0, the last one; the project is retired

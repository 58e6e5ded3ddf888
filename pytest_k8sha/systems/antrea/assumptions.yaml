system: Antrea
source: https://raw.githubusercontent.com/antrea-io/antrea/02c316100935bab3b25162bdeed0ff748c26e388/docs/antrea-network-policy.md
versions: []
groups:
- antrea.io
page: network-isolation.md
read: the names, namespaces and directions of its policies
assumed:
  policies:
    is:
    - NetworkPolicy
    - ClusterNetworkPolicy
    says: of `crd.antrea.io`; all tiers except the baseline take precedence over NetworkPolicies
not_judged:
- the selectors and rules of its policies

system: Calico
source: https://docs.tigera.io/calico/latest/reference/resources/stagednetworkpolicy
versions: []
groups:
- projectcalico.org
- operator.tigera.io
page: network-infrastructure.md
read: its policies, tiers and network sets; IP pools, BGP and Felix settings, the Installation and `calico-config`; the pods of Typha and calico-node, TigeraStatus and CalicoNodeStatus
levels: [manifests, state, behaviour]
ran: v3.32.1
notes:
- >-
  The linter reads the values of the chart `tigera-operator` from a plain file, a ConfigMap, a HelmRelease and an
  Application's `valuesObject`. It recognizes a plain file by a key that only that chart has. A mistake that depends on
  a missing value or object is a warning, because another file may have it. The general rules for workloads check the
  replicas, spread and budgets of rendered Deployments.
- >-
  On a cluster without Calico's API group, its checks send no request and are not listed.
lint:
  LNT-045: fields that Calico rejects
  LNT-046: settings that do not exist, and a Typha that the agents do not use
  LNT-047: a Typha that cannot start before the network is ready
  LNT-048: a single replica, and an update that needs a spare node
  LNT-049: a pool that is invalid, smaller than a block, or overlaps another pool or the Service range
  LNT-050: a missing BGPPeer, a pool whose encapsulation or BGP is disabled, and failsafe ports without BGP or Typha
  LNT-051: a policy that Calico rejects
  LNT-052: a policy without effect, such as one that selects no pod
assumed:
  policies:
    is:
    - NetworkPolicy
    - GlobalNetworkPolicy
    at: https://github.com/projectcalico/api/blob/6f17f210417a8363b7ac02715958f99c52b6589f/pkg/apis/projectcalico/v3/networkpolicy.go
    says: apply in the directions of `types`, which defaults to those of the rules
  staged:
    is: Staged
    says: the prefix of the policy kinds that are not enforced
  mirrored:
    is: [knp., kanp., kbanp., kcnp.]
    at: https://github.com/projectcalico/calico/blob/01fb9dc40dc0bffd8f63d3365c108d8888d00353/libcalico-go/lib/names/policy.go
    says: the name prefixes under which Calico's API server lists the policies of Kubernetes
  kubernetes_order:
    is: "1000"
    at: https://github.com/projectcalico/calico/blob/87c15906f20c4ca1fda55af92295e7678b0cc0b2/libcalico-go/lib/backend/k8s/conversion/conversion.go
    says: the order of Kubernetes NetworkPolicies in the default tier
  end_of_tier:
    is: defaultAction
    at: https://github.com/projectcalico/calico/blob/87c15906f20c4ca1fda55af92295e7678b0cc0b2/felix/rules/endpoints.go
    says: unless it is Pass, a tier with a policy for the pod denies what no rule matches
  rule_namespace:
    is: namespaceSelector
    at: https://github.com/projectcalico/calico/blob/87c15906f20c4ca1fda55af92295e7678b0cc0b2/libcalico-go/lib/backend/syncersv1/updateprocessors/rules.go
    says: without it, any selector in a rule of a namespaced policy matches only that namespace
  pool:
    is: [blockSize, ipipMode, vxlanMode]
    at: https://github.com/projectcalico/calico/blob/v3.32.1/libcalico-go/lib/validator/v3/validator.go
    says: a pool holds at least one block, and has at most one encapsulation
  default_only:
    is: [asNumber, nodeToNodeMeshEnabled, serviceClusterIPs]
    at: https://github.com/projectcalico/calico/blob/v3.32.1/libcalico-go/lib/clientv3/bgpconfig.go
    says: allowed only in the BGPConfiguration `default`
  typha_health:
    is: [TYPHA_HEALTHENABLED, TYPHA_HEALTHHOST, TYPHA_HEALTHPORT]
    at: https://github.com/projectcalico/calico/blob/v3.32.1/typha/pkg/config/config_params.go
    says: Typha's health endpoint is off by default, and otherwise on localhost:9098
  typha_port:
    is: calico-typha
    at: https://github.com/projectcalico/calico/blob/v3.32.1/typha/pkg/discovery/discovery.go
    says: the name of the Service port through which the agents find Typha
  global_default_deny:
    is: GlobalNetworkPolicy
    at: https://docs.tigera.io/calico-cloud/network-policy/default-deny
    says: a default deny applies to every namespace, and should leave out the pods of the system
not_judged:
- only VXLAN with iptables was run, from Calico's manifest; BGP, eBPF, IPv6, the Tigera operator and Calico's API server are supported for manifests and state only
- a cluster without the CRDs of `crd.projectcalico.org`, such as one that stores Calico's data in etcd
- TEN-NET-003, TEN-NET-010 and TEN-NET-013 can be inconclusive for a tenant that has only policies of Calico
- policies for host endpoints, and source ports in rules

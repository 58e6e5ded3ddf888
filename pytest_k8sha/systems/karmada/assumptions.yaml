system: Karmada
source: https://github.com/karmada-io/karmada
versions: [v1.18.2, HEAD]
groups: [karmada.io]
page: multi-cluster.md
read: propagation, override and taint policies; the conditions of each Cluster and binding
levels: [manifests, state, behaviour]
ran: v1.18.2, with simulated nodes
lint:
  LNT-021: >-
    an override with a path that does not exist, for a cluster that is not placed, or that the replica scheduler
    overwrites
  LNT-022: weights that are missing or ignored, and limits that do not add up to the total
assumed:
  failover_gate:
    is: Failover
    at: pkg/features/features.go
    says: the feature gate, off by default, without which no taint evicts a workload and no ClusterTaintPolicy works
  eviction_flag:
    is: enable-no-execute-taint-eviction
    at: cmd/controller-manager/app/options/cluster_failover.go
    says: the flag of the controller manager, off by default, that makes a NoExecute taint evict
  taint_policy_flag:
    is: allow-no-execute-taint-policy
    at: cmd/webhook/app/options/options.go
    says: the flag of the webhook, off by default, without which it rejects a ClusterTaintPolicy with NoExecute
  binding_conditions:
    is: [Scheduled, FullyApplied]
    at: pkg/apis/work/v1alpha2/binding_types.go
    says: the conditions of a binding that has its clusters, and that all of them have applied
  dependent_overrides:
    is: dependentOverrides
    at: https://github.com/karmada-io/karmada/blob/f8fdd02df3760fd9521624f284877fa84e7be6ef/pkg/util/helper/policy.go
    says: names OverridePolicies of the same namespace, or ClusterOverridePolicies in a ClusterPropagationPolicy
  group_limits:
    is: [minGroups, maxGroups]
    at: https://github.com/karmada-io/karmada/blob/f8fdd02df3760fd9521624f284877fa84e7be6ef/pkg/util/validation/validation.go
    says: a maximum other than 0 must not be below the minimum
  dependencies:
    is: GetDependenciesFromPodTemplate
    at: https://github.com/karmada-io/karmada/blob/f8fdd02df3760fd9521624f284877fa84e7be6ef/pkg/resourceinterpreter/default/native/dependencies.go
    says: only what a pod template refers to follows a workload, so its Service does not
  service_health:
    is: interpretServiceHealth
    at: https://github.com/karmada-io/karmada/blob/f8fdd02df3760fd9521624f284877fa84e7be6ef/pkg/resourceinterpreter/default/native/healthy.go
    says: a Service is healthy without endpoints, so no application failover moves it
  selector_precision:
    is: ResourceSelectorPriority
    at: https://github.com/karmada-io/karmada/blob/f8fdd02df3760fd9521624f284877fa84e7be6ef/pkg/util/selector.go
    says: a selector by name comes before one by labels, and that before one by kind
not_judged:
- the flags of the controllers, which are not on the hub; only FLT-FED-003 shows that they are set
- the `fieldSelector` of a ClusterTaintPolicy, and its conditions other than Ready
- the paths of overrides, which apply to an object with the server's defaults
- members in pull mode and MultiClusterService, which were not run

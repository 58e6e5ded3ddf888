PropagationPolicy.policy.karmada.io OverridePolicy.policy.karmada.io:
  references:
  - {at: "spec.resourceSelectors[].name", to: "*", effect: the policy does not apply to it}
PropagationPolicy.policy.karmada.io ClusterPropagationPolicy.policy.karmada.io:
  references:
  - at: spec.dependentOverrides[]
    to: OverridePolicy.policy.karmada.io
    effect: nothing is propagated
    any_namespace: true
  limits:
  - at: spec.placement.spreadConstraints[]
    less: minGroups
    than: maxGroups
    or_equal: true
    severity: error
    effect: Karmada refuses the policy

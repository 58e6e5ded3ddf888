PropagationPolicy.policy.karmada.io OverridePolicy.policy.karmada.io:
  references:
  - {at: "spec.resourceSelectors[].name", to: "*", effect: the policy does not apply to it}
PropagationPolicy.policy.karmada.io:
  references:
  - at: spec.dependentOverrides[]
    to: OverridePolicy.policy.karmada.io
    confused_with: ClusterOverridePolicy.policy.karmada.io
    effect: &waits Karmada waits for it before it applies the policy
ClusterPropagationPolicy.policy.karmada.io:
  references:
  - at: spec.dependentOverrides[]
    to: ClusterOverridePolicy.policy.karmada.io
    confused_with: OverridePolicy.policy.karmada.io
    effect: *waits
PropagationPolicy.policy.karmada.io ClusterPropagationPolicy.policy.karmada.io:
  limits:
  - at: spec.placement.spreadConstraints[]
    less: minGroups
    than: maxGroups
    or_equal: true
    severity: error
    effect: Karmada refuses the policy

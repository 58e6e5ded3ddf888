NodePool.karpenter.sh:
  references:
  - {at: spec.template.spec.nodeClassRef.name, to: "*", together: true, effect: no node is created}
  limits:
  - at: spec
    less: disruption.consolidateAfter
    than: template.spec.expireAfter
    effect: nodes expire before they can be consolidated

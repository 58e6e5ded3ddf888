Canary.flagger.app:
  references:
  - {at: spec.targetRef.name, to: Deployment.apps DaemonSet.apps, effect: Flagger cannot initialize it}
  - {at: "spec.analysis.metrics[].templateRef.name", to: MetricTemplate.flagger.app, effect: every analysis fails}
  claims:
  - at: spec.targetRef.name
    resource: the workload {name}
    within: {metadata.namespace: "", spec.targetRef.kind: ""}
    effect: they overwrite each other's primary

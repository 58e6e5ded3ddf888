Canary.flagger.app:
  references:
  - {at: spec.targetRef.name, to: Deployment.apps DaemonSet.apps, effect: Flagger cannot initialize it}
  - {at: "spec.analysis.metrics[].templateRef.name", to: MetricTemplate.flagger.app, effect: every analysis fails}
  - at: spec.autoscalerRef.name
    to: HorizontalPodAutoscaler.autoscaling ScaledObject.keda.sh
    effect: the primary gets no autoscaler
  - {at: spec.ingressRef.name, to: Ingress.networking.k8s.io, effect: no traffic is shifted}
  - {at: "spec.analysis.alerts[].providerRef.name", to: AlertProvider.flagger.app, effect: no alert is sent}
  claims:
  - at: spec.targetRef.name
    resource: the workload {name}
    within: {metadata.namespace: "", spec.targetRef.kind: ""}
    effect: they overwrite each other's primary

Rollout.argoproj.io:
  references:
  - at: &services spec.strategy.{blueGreen.activeService,blueGreen.previewService,canary.stableService,canary.canaryService,canary.pingPong.pingService,canary.pingPong.pongService}
    to: Service
    together: true
    effect: &invalid the controller marks the Rollout as invalid
  - at: spec.strategy.{canary.analysis,canary.steps[].analysis,blueGreen.prePromotionAnalysis,blueGreen.postPromotionAnalysis}.templates[!clusterScope].templateName
    to: AnalysisTemplate.argoproj.io
    confused_with: ClusterAnalysisTemplate.argoproj.io
    together: true
    effect: *invalid
  - at: spec.strategy.{canary.analysis,canary.steps[].analysis,blueGreen.prePromotionAnalysis,blueGreen.postPromotionAnalysis}.templates[clusterScope].templateName
    to: ClusterAnalysisTemplate.argoproj.io
    confused_with: AnalysisTemplate.argoproj.io
    effect: *invalid
  - at: spec.strategy.canary.trafficRouting.istio.{virtualService,virtualServices[]}.name
    to: VirtualService.networking.istio.io
    form: (?P<name>[a-z0-9-]+)(\.(?P<namespace>[a-z0-9-]+))?
    together: true
    effect: *invalid
  - at: spec.strategy.canary.trafficRouting.istio.destinationRule.name
    to: DestinationRule.networking.istio.io
    together: true
    effect: no traffic is shifted
  - at: spec.strategy.canary.trafficRouting.istio.destinationRule.name
    to: DestinationRule.networking.istio.io
    member: "{canarySubsetName,stableSubsetName}"
    requires: spec.subsets[].name
    effect: no traffic is shifted
  - at: spec.strategy.canary.trafficRouting.istio.{virtualService,virtualServices[]}.name
    to: VirtualService.networking.istio.io
    form: (?P<name>[a-z0-9-]+)(\.(?P<namespace>[a-z0-9-]+))?
    member: routes[]
    requires: spec.http[].name
    effect: *invalid
  - at: spec.strategy.canary.trafficRouting.{nginx.stableIngress,nginx.stableIngresses[],alb.ingress}
    to: Ingress.networking.k8s.io
    together: true
    effect: *invalid
  - {at: spec.workloadRef.name, to: Deployment.apps, effect: *invalid}
  claims:
  - {at: *services, resource: "the Service {name}", effect: the controller accepts only one of the Rollouts}
  limits:
  - {at: spec, less: minReadySeconds, than: progressDeadlineSeconds, defaults: [0, 600], zero_is_limit: true, severity: error, effect: *invalid}

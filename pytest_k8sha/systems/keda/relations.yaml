ScaledObject.keda.sh ScaledJob.keda.sh:
  schedules:
  - {at: "spec.triggers[type=cron].metadata.{start,end}", descriptors: false, severity: error, effect: the trigger fails}
  references:
  - at: spec.triggers[].authenticationRef.name
    to: TriggerAuthentication.keda.sh ClusterTriggerAuthentication.keda.sh
    together: true
    effect: the trigger has no credentials
ScaledObject.keda.sh:
  limits:
  - at: spec[triggers]
    less: minReplicaCount
    than: maxReplicaCount
    or_equal: true
    defaults: [0, 100]
    zero_is_limit: true
    severity: error
    effect: KEDA refuses it
  - at: spec[triggers][!minReplicaCount=0]  # KEDA compares with 1 if the minimum is written as 0
    less: idleReplicaCount
    than: minReplicaCount
    defaults: [null, 0]
    severity: error
    effect: KEDA refuses it
ScaledObject.keda.sh HorizontalPodAutoscaler.autoscaling:
  claims:
  - at: "[!metadata.ownerReferences][!metadata.annotations.'scaledobject.keda.sh/transfer-hpa-ownership'][!metadata.annotations.'validations.keda.sh/hpa-ownership'=false].spec.scaleTargetRef.name"
    resource: the workload {name}
    within: {metadata.namespace: "", spec.scaleTargetRef.kind: Deployment}
    effect: KEDA refuses a ScaledObject that is created second, and otherwise neither autoscaler scales the workload
TriggerAuthentication.keda.sh:
  references:
  - {at: "spec.secretTargetRef[].name", to: Secret, effect: the trigger has no credentials}

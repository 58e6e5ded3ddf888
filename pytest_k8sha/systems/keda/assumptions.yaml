system: KEDA
source: https://github.com/kedacore/keda
versions: [v2.20.2]
groups: [keda.sh]
page: availability.md
read: ScaledObjects, and the HorizontalPodAutoscalers that KEDA generates from them
assumed:
  label:
    is: scaledobject.keda.sh/name
    at: apis/keda/v1alpha1/scaledobject_types.go
    says: the label by which an autoscaler names its ScaledObject
  minimum:
    is: minReplicaCount
    at: apis/keda/v1alpha1/scaledobject_types.go
    says: is 0 by default; the generated autoscaler then has a minimum of 1
  replica_limits:
    is: [idleReplicaCount, maxReplicaCount]
    at: https://github.com/kedacore/keda/blob/8b4f083ca8c8c2baf8477e322bd4d16ac4dfa09a/apis/keda/v1alpha1/scaledobject_types.go
    says: the first must be below the minimum, and the second, 100 by default, must not
not_judged:
- triggers and ScaledJobs
- not run against the real program

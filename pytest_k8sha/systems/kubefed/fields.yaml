# The field names of KubeFed 0.10.
versions:
  types.kubefed.io/v1beta1: [FederatedDeployment, FederatedReplicaSet, FederatedJob, FederatedService, FederatedIngress,
    FederatedConfigMap, FederatedSecret, FederatedNamespace, FederatedServiceAccount, FederatedClusterRole]
  core.kubefed.io/v1beta1: [KubeFedCluster]
  scheduling.kubefed.io/v1alpha1: [ReplicaSchedulingPreference]
unserved:
  federation.k8s.io: >-
    use the resources of a federation engine, such as a PropagationPolicy of Karmada; to test a failover of your own,
    describe it in a failover plan (k8sha schema failover)
shapes:
  federated:
    template:
    placement: {clusters: [{name}], clusterSelector: {matchLabels, matchExpressions}}
    overrides: [{clusterName, clusterOverrides: [{op, path, value}]}]
kinds:
  FederatedDeployment: {+: [federated], retainReplicas}
  FederatedReplicaSet: {+: [federated], retainReplicas}
  FederatedJob: $federated
  FederatedService: $federated
  FederatedIngress: $federated
  FederatedConfigMap: $federated
  FederatedSecret: $federated
  FederatedNamespace: $federated
  FederatedServiceAccount: $federated
  FederatedClusterRole: $federated
  KubeFedCluster: {apiEndpoint, caBundle, disabledTLSValidations, proxyURL, secretRef: {name}}
  ReplicaSchedulingPreference:
    targetKind:
    totalReplicas:
    rebalance:
    intersectWithClusterSelector:
    clusters: {"*": {weight, minReplicas, maxReplicas}}

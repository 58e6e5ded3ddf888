Cluster.cluster.x-k8s.io:
  references:
  - {at: "spec.{controlPlaneRef,infrastructureRef}.name", to: "*", together: true, effect: &none the cluster is not created}
  - {at: "spec.topology.{classRef.name,class}", to: ClusterClass.cluster.x-k8s.io, effect: *none}
MachineDeployment.cluster.x-k8s.io MachinePool.cluster.x-k8s.io MachineHealthCheck.cluster.x-k8s.io:
  references:
  - {at: spec.clusterName, to: Cluster.cluster.x-k8s.io, effect: the controller never acts on it}
  - at: spec.template.spec.{infrastructureRef,bootstrap.configRef}.name
    to: "*"
    together: true
    effect: no machine is created
KubeadmControlPlane.controlplane.cluster.x-k8s.io:
  references:
  - {at: "spec.machineTemplate{,.spec}.infrastructureRef.name", to: "*", together: true, effect: no machine is created}

system: kubeadm
source: https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/
versions: []
groups: []
page: network-infrastructure.md
read: a ClusterConfiguration, as a file; its address ranges in the ConfigMap `kubeadm-config`
levels: [manifests, state]
lint:
  LNT-055: address ranges that are invalid, or overlap those of a network add-on, MetalLB or Submariner
  LNT-056: mistakes in a ClusterConfiguration, such as an even number of etcd members or no `controlPlaneEndpoint`
assumed:
  ranges:
    is: [podSubnet, serviceSubnet]
    says: the ranges of pods and Services; the second is 10.96.0.0/12 by default
  flags:
    is: extraArgs
    says: a list of names and values; before v1beta4, a mapping
  election_periods:
    is: [LeaseDuration, RenewDeadline, RetryPeriod]
    at: https://github.com/kubernetes/client-go/blob/32ce75a7d6bc6960fd048d3d1e3b34185418d8c8/tools/leaderelection/leaderelection.go
    says: the first must exceed the second, and the second 1.2 times the third
not_judged:
- unknown fields; run `kubeadm config validate` too
- InitConfiguration, JoinConfiguration, and the configurations of the kubelet and kube-proxy

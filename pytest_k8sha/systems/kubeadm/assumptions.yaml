system: kubeadm
source: https://kubernetes.io/docs/reference/config-api/kubeadm-config.v1beta4/
versions: []
groups: []
page: network-infrastructure.md
read: a ClusterConfiguration, as a file; its address ranges in the ConfigMap `kubeadm-config`
levels: [manifests, state]
assumed:
  ranges:
    is: [podSubnet, serviceSubnet]
    says: the ranges of pods and Services; the second is 10.96.0.0/12 by default
  flags:
    is: extraArgs
    says: a list of names and values; before v1beta4, a mapping
not_judged:
- unknown fields; run `kubeadm config validate` too
- InitConfiguration, JoinConfiguration, and the configurations of the kubelet and kube-proxy

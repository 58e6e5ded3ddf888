system: kind
source: https://kind.sigs.k8s.io/
versions: []
groups: [kind.x-k8s.io]
page: installing.md
read: the labels, states and ports of node containers
assumed:
  cluster:
    is: io.x-k8s.kind.cluster
    at: https://github.com/kubernetes-sigs/kind/blob/1961d77bbbb888587fef0824bfcaca85bc17fbc6/pkg/cluster/internal/providers/docker/constants.go
    says: the label that names the cluster of a container; it selects the containers that are deleted with a cluster
  role:
    is: io.x-k8s.kind.role
    at: https://github.com/kubernetes-sigs/kind/blob/1961d77bbbb888587fef0824bfcaca85bc17fbc6/pkg/cluster/internal/providers/docker/constants.go
    says: the label with the role of a container, which distinguishes control plane nodes from workers and the load balancer
  node_roles:
    is: [control-plane, worker]
    at: https://github.com/kubernetes-sigs/kind/blob/fed268827e21ca48a74c38215c316dd343364ef5/pkg/cluster/nodeutils/roles.go
    says: only containers with these roles are nodes; several control plane nodes get an `external-load-balancer` too
  kubelet_flags:
    is: [node-ip, provider-id, node-labels]
    at: https://github.com/kubernetes-sigs/kind/blob/fed268827e21ca48a74c38215c316dd343364ef5/pkg/cluster/internal/kubeadm/config.go
    says: the kubelet flags in the InitConfiguration, which kind writes as v1beta3 before Kubernetes 1.36
  hostname:
    is: --hostname
    at: https://github.com/kubernetes-sigs/kind/blob/00b38e3bbfdd20ec214924967fcfa7b5b0f51373/pkg/cluster/internal/providers/docker/provision.go
    says: kind sets the host name of each node to the name of its container
  kubeconfig:
    is: --kubeconfig
    at: https://github.com/kubernetes-sigs/kind/blob/37c58124b97e7985aa442c7006eec2abdb379e43/pkg/cluster/internal/kubeconfig/internal/kubeconfig/paths.go
    says: with this flag, kind uses only the given file, and ignores `KUBECONFIG` and `~/.kube/config`
  engine:
    is: KIND_EXPERIMENTAL_PROVIDER
    at: https://github.com/kubernetes-sigs/kind/blob/046e2bbeb5b3618b6955c2cccbbdd760a7b39bc8/pkg/internal/runtime/runtime.go
    says: the environment variable that selects the container engine; kind ignores a value that it does not know
not_judged:
- differences between container engines; the labels and the host name were verified only in kind's code for Docker
- differences between releases; the sources were read at the linked commits, not at release tags

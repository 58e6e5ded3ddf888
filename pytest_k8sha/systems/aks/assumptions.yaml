system: Azure Kubernetes Service
source: https://learn.microsoft.com/en-us/azure/aks/availability-zones
versions: []
groups: [azure.com]
page: control-plane.md
read: the labels of nodes
assumed:
  api_servers:
    is: replicated
    says: Microsoft hosts the control plane and replicates it in several zones
  node_pool:
    is: kubernetes.azure.com/agentpool
    at: https://github.com/kubernetes/autoscaler/blob/cluster-autoscaler-1.36.1/cluster-autoscaler/cloudprovider/clusterapi/README.md
    says: the label of each node
  namespaces:
    is: app-routing-system
    at: https://github.com/Azure/aks-app-routing-operator/blob/HEAD/pkg/config/config.go
    says: what the application routing add-on makes; the workloads are judged where they are chosen
  mesh_namespaces:
    is: aks-istio-
    at: https://learn.microsoft.com/en-us/azure/aks/istio-deploy-addon
    says: begins the names of those that the service mesh add-on makes
  add_ons:
    is: kubernetes.azure.com/managedby
    at: https://learn.microsoft.com/en-us/azure/aks/core-aks-concepts
    says: has the value `aks` on the components that AKS manages
not_judged:
- the number of API servers, etcd, and the scheduler's flags
- rights that Azure RBAC gives; the API server's list of rules is incomplete, and each verb is asked for

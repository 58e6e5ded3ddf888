system: Google Kubernetes Engine
source: https://cloud.google.com/kubernetes-engine/docs/how-to/creating-a-container-cluster
versions: []
groups: [cloud.google.com, networking.gke.io, gke.io]
page: control-plane.md
read: the version of the API server, and the labels of nodes
assumed:
  api_servers:
    is: one or several
    says: a zonal cluster has one control plane, a regional cluster several; `default/kubernetes` does not tell which
  node_pool:
    is: cloud.google.com/gke-nodepool
    at: https://github.com/kubernetes/autoscaler/blob/cluster-autoscaler-1.36.1/cluster-autoscaler/cloudprovider/gce/templates_test.go
    says: the label of each node
  scheduler:
    is: gke.io/optimize-utilization-scheduler
    at: https://cloud.google.com/kubernetes-engine/docs/concepts/cluster-autoscaler
    says: the scheduler name of pods with that autoscaling profile; assumed to filter nodes as the default scheduler does
  version:
    is: "-gke."
    at: https://github.com/aquasecurity/kube-bench/blob/main/cmd/util_test.go
    says: is in the version of the API server
  namespaces:
    is: [gke-managed-, gke-gmp-system]
    at: https://opentelemetry.io/docs/zero-code/obi/configure/service-discovery/
    says: names, or their beginning, of what GKE makes for itself; the workloads are judged where they are chosen
  monitoring_namespaces:
    is: [gmp-system, gmp-public]
    at: https://cloud.google.com/kubernetes-engine/multi-cloud/docs/azure/how-to/managed-service-prometheus
    says: those of Managed Service for Prometheus, in which users may change nothing
  dns:
    is: Cloud DNS
    at: https://cloud.google.com/kubernetes-engine/docs/concepts/service-discovery
    says: answers in place of pods on new Autopilot clusters
  balloon:
    is: gke-system-balloon-pod
    at: https://github.com/GoogleCloudPlatform/cluster-autoscaler/blob/HEAD/pkg/ekvms/operationtracker/balloon_pod.go
    says: a pod without an owner on each resizable node; GKE shrinks it when it enlarges the machine
  fqdn_policy:
    is: FQDNNetworkPolicy
    at: https://cloud.google.com/kubernetes-engine/docs/how-to/fqdn-network-policies
    says: controls egress traffic from pods to destinations outside the cluster
  add_ons:
    is: addonmanager.kubernetes.io/mode
    at: https://github.com/kubernetes/kubernetes/blob/master/cluster/addons/addon-manager/README.md
    says: with the value `Reconcile`, the add-on manager reverts changes to the object
not_judged:
- the number of API servers, etcd, and the scheduler's flags
- rights that IAM gives; the API server's list of rules is incomplete, and each verb is asked for

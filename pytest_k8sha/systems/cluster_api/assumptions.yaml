system: Cluster API
source: https://github.com/kubernetes-sigs/cluster-api
versions: [v1.14.0]
groups: [cluster.x-k8s.io]
page: tenancy-models.md
read: >-
  each Cluster, KubeadmControlPlane, MachineDeployment and MachineHealthCheck, in v1beta1 or v1beta2, and the Secret with
  a guest's kubeconfig
levels: [manifests, state, behaviour]
ran: a modified build of v1.14.2, with simulated machines
notes:
- >-
  A new guest consists of the objects of your template, with a Cluster named `${tenant}`. The administrator's
  credentials come from the Secret `NAME-kubeconfig`. The model promises only `namespaces` and `lifecycle`.
- >-
  At the end of a run, each new Cluster is deleted before the other objects, which are deleted in no particular order.
  If that takes more than 120 s, the run reports it and keeps the Cluster's namespace, whose Secrets the provider may
  need. Run `k8sha recover` later. Objects of the template outside that namespace are not kept, so create a provider's
  cluster-wide identity beforehand.
assumed:
  stacked_etcd:
    is: cannot be an even number when etcd is stacked
    at: controlplane/kubeadm/webhooks/admission/kubeadmcontrolplane.go
    says: without an external etcd, a control plane has an odd number of machines
  kubeconfig:
    is: [kubeconfig, value]
    at: util/secret/consts.go
    says: the Secret `NAME-kubeconfig` has the administrator's kubeconfig under `value`
  rollout:
    is: maxUnavailable and maxSurge cannot both be 0
    at: core/webhooks/admission/machinedeployment.go
    says: a MachineDeployment must be able to add or to remove a machine
  selector:
    is: selector must not be empty
    at: core/webhooks/admission/machinehealthcheck.go
    says: a MachineHealthCheck selects machines of its own cluster by label
not_judged:
- unknown fields, ClusterClasses, MachinePools, other control plane providers, and the objects of infrastructure providers
- real machines; those of the tests are simulated by the in-memory backend of the development provider
- whether a MachineHealthCheck selects the machines of the control plane
- TEN-GST-001 and TEN-GST-002 did not run on clusters that Cluster API provisioned, but on local control planes for which it issued the kubeconfig
- the released programs were not run; the build for the tests had other versions of some dependencies

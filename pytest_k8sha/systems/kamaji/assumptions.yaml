system: Kamaji
source: https://github.com/clastix/kamaji
versions: [v1.0.0]
groups: [kamaji.clastix.io]
page: tenancy-models.md
read: each TenantControlPlane with its Deployment, each DataStore, and the Secret with a guest's kubeconfig
levels: [manifests, state, behaviour]
ran: 26.8.2-edge, without worker nodes
notes:
- >-
  A new guest is the TenantControlPlane of the template. The administrator's credentials come from the Secret in its
  status. k8sha connects through a port-forward if its Service has only a cluster IP. The model promises only
  `namespaces` and `lifecycle`.
assumed:
  ready:
    is: Ready
    at: api/v1alpha1/tenantcontrolplane_status.go
    says: "`status.kubernetesResources.version.status` of a control plane that serves"
  kubeconfig:
    is: SecretName
    at: api/v1alpha1/tenantcontrolplane_status.go
    says: "`status.kubeconfig.admin.secretName` names the Secret that has the kubeconfig under `admin.conf`"
  endpoint:
    is: SplitHostPort
    at: internal/datastore/datastore.go
    says: an endpoint of a DataStore is a host and a port
  nats:
    is: NATS doesn't support multi-tenancy
    at: https://github.com/clastix/kamaji/blob/ddbabd87ed0e8d7c319414383e153c46f21733a9/internal/resources/datastore/datastore_multitenancy.go
    says: a NATS DataStore serves one control plane
  extra_arguments:
    is: ArgsFromSliceToMap
    at: internal/utilities/args.go
    says: arguments are split at `=` and sorted, so a value cannot be the next argument
not_judged:
- unknown fields, the redundancy of the datastore itself, and the guest's worker nodes
- the behaviour with a datastore other than etcd

system: OpenShift
source: https://github.com/openshift/cluster-kube-scheduler-operator
versions: [HEAD]
groups: [openshift.io, operators.coreos.com]
page: control-plane.md
read: the Leases of the scheduler and the controller manager, and the permissions of tenants
assumed:
  lease:
    is: openshift-kube-scheduler
    text: 'resourceNamespace: "openshift-kube-scheduler"'
    at: bindata/assets/config/defaultconfig.yaml
    says: the namespace of the scheduler's Lease
  duration:
    is: 137s
    text: 'leaseDuration: "137s"'
    at: bindata/assets/config/defaultconfig.yaml
    says: how long that Lease lasts; users cannot change it
  namespaces:
    is: openshift-
    at: https://github.com/openshift/openshift-apiserver/blob/HEAD/pkg/project/apiserver/registry/projectrequest/delegated/delegated.go
    says: a prefix that users cannot give a project; workloads in these namespaces are checked only if selected
  guard:
    is: "app: guard"
    at: https://github.com/openshift/library-go/blob/HEAD/pkg/operator/staticpod/controller/guard/manifests/guard-pod.yaml
    says: the label of the pods without an owner that operators create on each schedulable control plane node
  catalog_pods:
    is: CatalogSource
    at: https://github.com/operator-framework/operator-lifecycle-manager/blob/HEAD/pkg/controller/registry/reconciler/grpc.go
    says: the owner of the pod that serves a catalog, and is created again when it is deleted; rehearsals do not judge its loss
  everybody:
    is: [basic-user, "system:oauth-token-deleter", "system:webhook"]
    at: https://github.com/openshift/openshift-apiserver/blob/HEAD/pkg/bootstrappolicy/policy.go
    says: the ClusterRoles of every authenticated user; their permissions are not reported, except for requesting a project
  public_groups:
    is: ["system:authenticated", "system:unauthenticated", "system:authenticated:oauth"]
    at: https://github.com/openshift/origin/blob/HEAD/test/extended/authorization/rbac/groups_default_rules.go
    says: the groups that have permissions by default; TEN-ACC-011 reports only what goes beyond these
  monitoring:
    is: [cluster-monitoring-config, prometheusK8s, alertmanagerMain]
    at: https://github.com/openshift/cluster-monitoring-operator/blob/HEAD/Documentation/api.md
    says: the ConfigMap of the monitoring stack, and its keys that take a `volumeClaimTemplate`
  operator_settings:
    is: [env, nodeSelector, resources, tolerations]
    at: https://github.com/operator-framework/operator-lifecycle-manager/blob/HEAD/doc/design/subscription-config.md
    says: fields of an operator's Deployment that `spec.config` of its Subscription sets; the replicas are not among them
  copies:
    is: Copied
    at: https://github.com/operator-framework/api/blob/HEAD/pkg/operators/v1alpha1/clusterserviceversion_types.go
    says: the reason in the status of each copy of a ClusterServiceVersion
not_judged:
- the cluster DNS, which is in `openshift-dns`
- SecurityContextConstraints as objects; their denials are tested with requests
- the configuration of Routes

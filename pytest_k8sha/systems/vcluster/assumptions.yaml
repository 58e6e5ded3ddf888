system: vcluster
source: https://github.com/loft-sh/vcluster
versions: [v0.20.6, v0.36.1]
groups: [vcluster.loft.sh]
page: tenancy-models.md
read: >-
  its values, also in the layout before 0.20; on the host, its Service, workloads and NetworkPolicies, and the Secrets
  with its values and its kubeconfig
levels: [manifests, state, behaviour]
ran: v0.36.1
assumed:
  guest_pods:
    is: vcluster.loft.sh/managed-by
    at: chart/templates/networkpolicy.yaml
    says: the label of the guest's pods on the host, with the name of the vcluster
  ports:
    is: ["8443", "1053"]
    at: chart/templates/networkpolicy.yaml
    says: the ports of the guest's API server and of its DNS server
  values:
    is: vc-config-
    at: chart/templates/config-secret.yaml
    says: the prefix of the Secret that has all values under `config.yaml`
  kubeconfig:
    is: vc-
    at: pkg/util/kubeconfig/kubeconfig.go
    says: the prefix of the Secret that has the administrator's kubeconfig under `config`
  refusal:
    is: SyncError
    at: pkg/patcher/apply.go
    says: the reason of the warning event with which the syncer quotes a denial of the host
  keys:
    is: additionalProperties
    at: chart/values.schema.json
    says: the chart rejects unknown keys; `values_keys.yaml` has those of the last patch of each minor release
  sqlite:
    is: embedded database is not supported with multiple replicas
    at: pkg/config/validation.go
    says: several replicas need etcd or an external database
not_judged:
- keys below the fourth level, inside lists, and most of those under experimental, integrations, deploy and privateNodes
- values that another values file completes, and values inside a HelmRelease or an Application
- the embedded SQLite store and the guest's DNS server were not run
- private nodes, namespace syncing, and the features of the commercial editions

system: RKE2
source: https://docs.rke2.io/
versions: []
groups: [rke2.io]
page: control-plane.md
read: the Helm annotations of packaged components, and the arguments of servers
assumed:
  charts:
    is: HelmChartConfig
    at: https://docs.rke2.io/helm
    says: overrides the values of the packaged chart with its name, such as `rke2-coredns` in `kube-system`
  snapshots:
    is: --etcd-disable-snapshots
    at: https://docs.rke2.io/datastore/backup_restore
    says: without it, each server with etcd saves a snapshot to its disk twice a day
not_judged:
- whether Rancher generates the HelmChartConfig from the `chartValues` of its cluster

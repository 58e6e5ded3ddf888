system: Ceph by Rook
source: https://github.com/rook/rook
versions: [v1.15.0, v1.20.6]
groups: [ceph.rook.io]
page: storage.md
read: CephCluster, CephBlockPool, CephFilesystem and CephObjectStore; the labels and nodes of monitor and OSD pods
levels: [manifests, state]
assumed:
  monitors:
    is: "3"
    text: DefaultMonCount = 3
    at: pkg/operator/ceph/cluster/mon/mon.go
    says: a CephCluster that names no number of monitors has three
  managers:
    is: "1"
    text: default to 1 mgr
    at: pkg/operator/ceph/cluster/mgr/mgr.go
    says: a CephCluster that names no number of managers has one
  health:
    is: HEALTH_OK
    at: pkg/operator/ceph/cluster/cephstatus.go
    says: "`status.ceph.health` of a cluster without warnings"
  checked_every:
    is: 60s
    text: defaultStatusCheckInterval = 60 * time.Second
    at: pkg/operator/ceph/cluster/cephstatus.go
    says: how often the health is read, unless `spec.healthCheck.daemonHealth.status` has an `interval` or is `disabled`
  osd_location:
    is: topology-location-
    text: '"topology-location-%s"'
    at: pkg/operator/ceph/cluster/osd/labels.go
    says: begins the labels of an OSD pod from which the hosts or zones are counted
  osd_device_class:
    is: device-class
    at: pkg/operator/ceph/cluster/osd/osd.go
    says: the label of an OSD pod with its device class
  canary:
    is: mon_canary
    at: pkg/operator/ceph/cluster/mon/spec.go
    says: the label of a pod that only finds a node for a new monitor
  failure_domain:
    is: host
    text: DefaultFailureDomain = "host"
    at: pkg/apis/ceph.rook.io/v1/types.go
    says: the failure domain of a pool that names none
  lint_ignored_timeout:
    is: pgHealthCheckTimeout
    at: https://github.com/rook/rook/blob/d0c3b9ce6d64ff0c47074437aab7314b7adf7f2c/pkg/apis/ceph.rook.io/v1/types.go
    says: a field that is no longer implemented
  lint_oldest_ceph:
    is: "CephVersion{19, 2, 0"
    at: https://github.com/rook/rook/blob/d0c3b9ce6d64ff0c47074437aab7314b7adf7f2c/pkg/operator/ceph/version/version.go
    says: the oldest release of Ceph that the operator starts
  external_monitors:
    is: externalMonIDs
    at: https://github.com/rook/rook/blob/d0c3b9ce6d64ff0c47074437aab7314b7adf7f2c/pkg/apis/ceph.rook.io/v1/types.go
    says: monitors that vote in addition to those of `mon.count`
not_judged:
- the monitors and health of an external cluster
- the device classes of hybrid pools
- CRUSH rules that were changed in Ceph itself

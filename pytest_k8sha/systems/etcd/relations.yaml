EtcdCluster.operator.etcd.io EtcdCluster.etcd.aenix.io Etcd.druid.gardener.cloud:
  quorums:
  - {at: "spec.{size,replicas}", effect: etcd needs a majority}

system: Strimzi
source: https://github.com/strimzi/strimzi-kafka-operator
versions: [1.2.0]
groups: [strimzi.io]
page: availability.md
read: Kafkas, KafkaNodePools and StrimziPodSets, as the owners of pods
assumed:
  pool:
    is: strimzi.io/pool-name
    text: '"pool-name"'
    at: operator-common/src/main/java/io/strimzi/operator/common/model/Labels.java
    says: the label of the pods of a node pool
  cluster:
    is: strimzi.io/cluster
    text: ['"strimzi.io/"', '"cluster"']
    at: api/src/main/java/io/strimzi/api/ResourceLabels.java
    says: the label that names the Kafka of a pod
  static_quorum:
    is: controller
    at: https://github.com/strimzi/strimzi-kafka-operator/blob/8541da1e336bdcda9647aeacfbc2048e57580a52/documentation/modules/configuring/con-config-node-pool-roles.adoc
    says: a node pool with this role cannot be scaled
not_judged:
- topics, their replication factor and the quorum of controllers
- whether the Drain Cleaner is installed
- not run against the real program

KafkaNodePool.kafka.strimzi.io KafkaTopic.kafka.strimzi.io KafkaUser.kafka.strimzi.io KafkaRebalance.kafka.strimzi.io:
  references:
  - at: &cluster metadata.labels.'strimzi.io/cluster'
    to: Kafka.kafka.strimzi.io
    any_namespace: true  # the operators for topics and users can watch another namespace
    together: true
    effect: the operator ignores it
KafkaConnector.kafka.strimzi.io:
  references:
  - at: *cluster
    to: KafkaConnect.kafka.strimzi.io
    confused_with: Kafka.kafka.strimzi.io
    together: true
    effect: the connector is not created
  - at: *cluster
    to: KafkaConnect.kafka.strimzi.io
    requires: metadata.annotations.'strimzi.io/use-connector-resources'
    effect: the connector is not created
    remedy: >-
      annotate the KafkaConnect with strimzi.io/use-connector-resources: "true", after writing a KafkaConnector for each
      of its connectors, because the operator deletes the others
KafkaRebalance.kafka.strimzi.io:
  references:
  - {at: *cluster, to: Kafka.kafka.strimzi.io, requires: spec.cruiseControl, effect: no rebalance is proposed}
KafkaNodePool.kafka.strimzi.io:
  quorums:
  - at: "spec[roles=controller].replicas"
    shared_by: *cluster
    effect: KRaft needs a majority, and Strimzi cannot change the number of controllers of a running cluster
    remedy: give a new cluster 3 or 5 controllers; if this one already runs, keep its number and accept the finding
KafkaTopic.kafka.strimzi.io:
  claims:
  - at: spec.topicName
    resource: the topic {name}
    within: {metadata.namespace: "", "metadata.labels.'strimzi.io/cluster'": ""}
    effect: the operator manages it only through the older one
  limits:
  - at: spec
    less: config.'min.insync.replicas'
    than: replicas
    or_equal: true
    effect: &writes writes with acks=all may be refused
Kafka.kafka.strimzi.io:
  limits:
  - {at: spec.kafka.config, less: "'min.insync.replicas'", than: "'default.replication.factor'", or_equal: true, effect: *writes}
  - at: spec.kafka.config
    less: "'transaction.state.log.min.isr'"
    than: "'transaction.state.log.replication.factor'"
    or_equal: true
    defaults: [2, 3]
    effect: transactions may fail
  - at: spec.kafka
    less: config.'offsets.topic.replication.factor'
    than: replicas
    or_equal: true
    effect: the operator refuses it, unless node pools provide more brokers
  quorums:
  - {at: spec.zookeeper.replicas, effect: ZooKeeper needs a majority}

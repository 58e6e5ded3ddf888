system: RabbitMQ
source: https://www.rabbitmq.com/kubernetes/operator/using-operator
versions: []
groups: [rabbitmq.com]
page: lint.md
read: the size of a RabbitmqCluster, and the references to it
levels: [manifests]
assumed:
  reference:
    is: rabbitmqClusterReference
    says: the field with which a queue, an exchange or a user names its cluster
  size:
    is: replicas
    at: https://github.com/rabbitmq/cluster-operator/blob/06cda8e8e1a927a652dda20a1b169fe7667f4916/api/v1beta1/rabbitmqcluster_types.go
    says: should be odd, so that a partition leaves one majority
not_judged:
- the replicas of single queues
- not run against the real program

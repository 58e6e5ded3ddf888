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
not_judged:
- the replicas of single queues
- not run against the real program

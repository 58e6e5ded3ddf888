RabbitmqCluster.rabbitmq.com:
  quorums:
  - at: spec.replicas
    effect: quorum queues need a majority
    remedy: add one replica, and grow the existing quorum queues to it; the operator does not scale down
Queue.rabbitmq.com Exchange.rabbitmq.com Binding.rabbitmq.com User.rabbitmq.com Vhost.rabbitmq.com Policy.rabbitmq.com Permission.rabbitmq.com TopicPermission.rabbitmq.com OperatorPolicy.rabbitmq.com Federation.rabbitmq.com Shovel.rabbitmq.com:
  references:
  - {at: spec.rabbitmqClusterReference.name, to: RabbitmqCluster.rabbitmq.com, together: true, effect: it is not created}

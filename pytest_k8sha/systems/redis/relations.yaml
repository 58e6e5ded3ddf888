# The operators of Spotahome and Opstree.
RedisFailover.databases.spotahome.com:
  quorums:
  - {at: spec.sentinel.replicas, effect: &majority a failover needs a majority of the Sentinels}
RedisSentinel.redis.redis.opstreelabs.in:
  references:
  - at: spec.redisSentinelConfig.redisReplicationName
    to: RedisReplication.redis.redis.opstreelabs.in
    together: true
    effect: the Sentinels monitor nothing
  limits:
  - {at: spec, less: redisSentinelConfig.quorum, than: clusterSize, or_equal: true, defaults: [2, 3], effect: no failover can start}
  quorums:
  - {at: spec.clusterSize, effect: *majority}

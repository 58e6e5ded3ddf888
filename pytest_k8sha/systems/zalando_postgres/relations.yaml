postgresql.acid.zalan.do:
  limits:
  - {at: spec.patroni, less: loop_wait, than: ttl, defaults: [10, 30], effect: &lease the leader's key can expire before it is renewed}
  - {at: spec.patroni, less: retry_timeout, factor: 2, than: ttl, defaults: [10, 30], effect: *lease}
  - at: spec[patroni.synchronous_mode_strict]
    less: patroni.synchronous_node_count
    than: numberOfInstances
    defaults: [1, null]
    effect: there are too few standbys to confirm a write

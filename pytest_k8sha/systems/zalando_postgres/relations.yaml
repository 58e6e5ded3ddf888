postgresql.acid.zalan.do:
  limits:
  - {at: spec.patroni, less: loop_wait, than: ttl, defaults: [null, 30], effect: &lease Patroni shortens its periods to fit the ttl}
  - {at: "spec.patroni{[retry_timeout],[loop_wait][!retry_timeout]}", less: retry_timeout, factor: 2, than: ttl, defaults: [10, 30], effect: *lease}
  - {at: "spec.patroni[!loop_wait][!retry_timeout]", less: "30", than: ttl, or_equal: true, effect: *lease}
  - at: spec[patroni.synchronous_mode][patroni.synchronous_mode_strict]
    less: patroni.synchronous_node_count
    than: numberOfInstances
    defaults: [1, null]
    effect: there are too few standbys to confirm a write

system: Thanos
source: https://github.com/thanos-io/thanos
versions: [v0.37.2, v0.42.4]
groups: [monitoring.coreos.com]
page: monitoring.md
read: the flags of its containers, ThanosRuler objects, and the external labels of a Prometheus with a sidecar; queries and rules, by the API of Thanos Query
levels: [manifests, state, behaviour]
ran: v0.41.0
lint:
  LNT-074: flags with which Thanos does not start, such as `--store` since v0.38
  LNT-075: flags with which Thanos omits or duplicates data, such as a wrong `--query.replica-label`
assumed:
  removed_flags:
    is: [--store, --metadata, --rule, --exemplar]
    at: CHANGELOG.md
    since: v0.38.0
    says: "`thanos query` no longer has these flags; `--endpoint` replaces them"
  partial_response:
    is: query.partial-response
    at: cmd/thanos/query.go
    says: by default a query succeeds without the data of an endpoint that does not answer
  complete_response:
    is: partial_response
    at: pkg/api/query/v1.go
    says: k8sha sets it to false, and also rejects a response with warnings, which v0.41 returns for an endpoint that refuses the connection. An endpoint that is not strict is dropped without a warning after a failed health check
  receive_label:
    is: no external labels configured for receive
    at: cmd/thanos/receive.go
    says: "`thanos receive` does not start without `--label`"
  retention:
    is: [40 hours, 10 days]
    at: cmd/thanos/compact.go
    says: the shortest retention of raw and of 5m blocks with which the compactor starts, if it downsamples
  one_compactor:
    is: singleton
    at: docs/components/compact.md
    says: only one compactor may work on the same blocks
  ruler_replicas:
    is: --label
    at: https://github.com/thanos-io/thanos/blob/e103a81bd5943697394afcb4fb592b6ffa806c30/docs/components/rule.md
    says: each replica of Rule has its own value of a replica label, by which Query merges them
not_judged:
- the long-term data in the object store; the experiments ran with sidecars, Query and Ruler
- flags that a shell script passes, and images in other repositories than those of the project and Bitnami
- the configuration of the object store and of the hash ring

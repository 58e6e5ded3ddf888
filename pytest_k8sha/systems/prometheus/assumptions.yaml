system: Prometheus
source: https://github.com/prometheus/prometheus
versions: [v2.45.0, v3.14.0]
groups: [monitoring.coreos.com]
page: monitoring.md
read: rule files, prometheus.yml and the objects of its operator; queries, rules and the Alertmanagers that it knows, by its API v1
levels: [manifests, state, behaviour]
ran: v2.42.0
notes:
- >-
  The linter reads PrometheusRule, ServiceMonitor, PodMonitor, Prometheus and ThanosRuler objects. It also reads rule
  files and `prometheus.yml`, as plain files and in ConfigMaps.
- >-
  It knows the labels and values of common metrics of kube-state-metrics, the kubelet and node_exporter. A finding that
  depends on something that the files do not show, such as relabeling, is a warning or a note.
lint:
  LNT-065: >-
    a rule that Prometheus rejects, such as one with `for: 5min`
  LNT-066: an expression that never returns a series, such as `job="east-*"` or `count(x) == 0`
  LNT-067: an alert that fires when nothing is wrong, such as a threshold on a counter
  LNT-068: a rule that misses problems, such as `up == 0` without `absent`
  LNT-069: a template with a label that the expression drops, such as `{{ $labels.pod }}` after `sum by (job)`
  LNT-070: a configuration that Prometheus or the API server rejects, such as a timeout longer than the interval
  LNT-071: a job that gets no data or the wrong data, such as `/federate` without `match[]`
  LNT-072: an object without effect, such as a rule that no server selects
  LNT-073: an expression that was not analyzed, such as duration arithmetic or LogQL
assumed:
  receivers:
    is: activeAlertmanagers
    at: web/api/v1/api.go
    says: where it sends its alerts
  rules:
    is: [health, lastError]
    text: [json:"health", json:"lastError]
    at: web/api/v1/api.go
    says: whether the expression of a rule could be evaluated
  targets:
    is: [activeTargets, scrapeUrl]
    at: web/api/v1/api.go
    says: a target whose path ends with `/federate` belongs to a federation job
  reload:
    is: reloadConfigSuccess
    at: web/api/v1/api.go
    says: false while the server runs an older configuration than its files have
  template_variables:
    is: [$labels, $externalLabels, $externalURL, $value]
    at: model/rulefmt/rulefmt.go
    says: the variables of an alert's templates; a template that does not parse makes the whole file invalid
  federation_selectors:
    is: match[]
    at: web/federate.go
    says: without this parameter, `/federate` succeeds and returns no series
  remote_read_filter:
    is: filter_external_labels
    at: config/config.go
    says: unless it is false, remote read adds the server's external labels to each query
  rule_selector:
    is: [ruleSelector, ruleNamespaceSelector]
    at: https://github.com/prometheus-operator/prometheus-operator/blob/v0.93.0/pkg/apis/monitoring/v1/prometheus_types.go
    says: without the first, no rule is loaded; without the second, only those of the server's namespace. Monitors are selected in the same way
  object_metrics:
    is: [kube_pod_status_phase, kube_node_status_condition, kube_resourcequota]
    at: https://github.com/kubernetes/kube-state-metrics/tree/v2.20.0/docs/metrics
    says: these and other common metrics of kube-state-metrics have the documented labels and values
  removed_metrics:
    is: [kube_pod_container_resource_requests_cpu_cores, kube_hpa_spec_max_replicas]
    at: https://github.com/kubernetes/kube-state-metrics/blob/v2.20.0/CHANGELOG.md
    says: version 2.0 of kube-state-metrics removed or renamed these and similar metrics
  kubefed_metrics:
    is: kubefedcluster_total
    at: https://github.com/kubernetes-retired/kubefed/blob/v0.10.0/pkg/metrics/metrics.go
    says: a metric of KubeFed; none starts with `kubefed_`
  metric_name_matchers:
    is: __name__
    at: https://github.com/GoogleCloudPlatform/prometheus-engine/issues/1601
    says: Google Cloud Managed Service for Prometheus refuses a regular expression for this label
  tenant_header:
    is: X-Scope-OrgID
    at: https://github.com/grafana/mimir/discussions/2239
    says: without this header, Mimir by default responds with 401 and the text `no org id`
  partial_response:
    is: isPartial
    at: https://docs.victoriametrics.com/cluster-victoriametrics/#cluster-availability
    says: true in a successful response of VictoriaMetrics if a storage node did not answer
  sigv4_service:
    is: aps
    at: https://github.com/prometheus/sigv4/blob/main/sigv4.go
    says: the name of Amazon Managed Service for Prometheus in a signature
not_judged:
- whether the loaded expression of a rule is the one in its manifest
- in manifests, whether a metric of any other exporter exists
- expressions with duration arithmetic, variables or LogQL, which the linter lists as not analyzed
- Probe, ScrapeConfig and AlertmanagerConfig objects, and `additionalScrapeConfigs` in Secrets
- the nested fields of a Prometheus object, and the settings of service discovery

Prometheus.monitoring.coreos.com Alertmanager.monitoring.coreos.com ThanosRuler.monitoring.coreos.com:
  references:
  - {at: spec.serviceAccountName, to: ServiceAccount, built_in: [default], effect: no pod is created}
  - {at: "spec.secrets[]", to: Secret, confused_with: ConfigMap, effect: its pods do not start}
  - {at: "spec.configMaps[]", to: ConfigMap, confused_with: Secret, effect: its pods do not start}
Prometheus.monitoring.coreos.com:
  references:
  - at: spec.alerting.alertmanagers[].name
    to: Service
    confused_with: Alertmanager.monitoring.coreos.com
    built_in: [alertmanager-operated]
    effect: its alerts reach no receiver
  - at: spec.{additionalScrapeConfigs,additionalAlertManagerConfigs,thanos.objectStorageConfig}.name
    to: Secret
    effect: the operator cannot configure it
  limits:
  - {at: spec, less: scrapeInterval, than: 5m, or_equal: true, effect: &stale queries find no current sample between two scrapes}
ServiceMonitor.monitoring.coreos.com PodMonitor.monitoring.coreos.com:
  references:
  - at: spec.{endpoints,podMetricsEndpoints}[].{basicAuth.username,basicAuth.password,authorization.credentials,bearerTokenSecret,tlsConfig.ca.secret,tlsConfig.keySecret}.name
    to: Secret
    effect: the operator rejects the monitor
  limits:
  - {at: "spec.{endpoints,podMetricsEndpoints}[]", less: interval, than: 5m, or_equal: true, effect: *stale}
AlertmanagerConfig.monitoring.coreos.com:
  limits:
  - at: spec.route{,.routes[]}
    less: groupInterval
    than: repeatInterval
    or_equal: true
    effect: notifications repeat only at the group interval

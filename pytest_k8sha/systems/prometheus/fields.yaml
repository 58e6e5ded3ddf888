# The fields of each part of a file or custom resource, in the notation of the linter's shapes. A field without a value
# may have any type. Rule files include the fields of Thanos and Mimir.
kinds:
  rule file: {groups: [mapping], namespace}
  PrometheusRule: {groups: [mapping]}
  rule group: {
    rules: [mapping], labels: mapping, interval: duration, query_offset: duration, evaluation_delay: duration, name,
    limit, partial_response_strategy, source_tenants}
  rule: {labels: mapping, annotations: mapping, for: duration, keep_firing_for: duration, alert, record, expr}
  Prometheus configuration: {
    global: mapping, runtime: mapping, alerting: mapping, storage: mapping, tracing: mapping, otlp: mapping,
    rule_files: list, scrape_config_files: list, scrape_configs: [mapping], remote_write: [mapping],
    remote_read: [mapping]}
  global section: {
    scrape_interval: duration, scrape_timeout: duration, evaluation_interval: duration, rule_query_offset: duration,
    external_labels: mapping, scrape_protocols, query_log_file, body_size_limit, sample_limit, target_limit,
    label_limit, label_name_length_limit, label_value_length_limit, keep_dropped_targets, metric_name_validation_scheme,
    metric_name_escaping_scheme, scrape_native_histograms, convert_classic_histograms_to_nhcb,
    always_scrape_classic_histograms, extra_scrape_metrics, scrape_failure_log_file}
  scrape job: {
    scrape_interval: duration, scrape_timeout: duration, static_configs: [mapping], kubernetes_sd_configs: [mapping],
    relabel_configs: [mapping], metric_relabel_configs: [mapping], params: mapping, basic_auth: mapping,
    authorization: mapping, oauth2: mapping, tls_config: mapping, http_headers: mapping, proxy_connect_header: mapping,
    job_name, honor_labels, honor_timestamps, track_timestamps_staleness, scrape_protocols, fallback_scrape_protocol,
    scrape_classic_histograms, metrics_path, scheme, enable_compression, native_histogram_bucket_limit,
    native_histogram_min_bucket_factor, bearer_token, bearer_token_file, follow_redirects, enable_http2, proxy_url,
    no_proxy, proxy_from_environment, body_size_limit, sample_limit, target_limit, label_limit, label_name_length_limit,
    label_value_length_limit, keep_dropped_targets, metric_name_validation_scheme, metric_name_escaping_scheme,
    scrape_native_histograms, convert_classic_histograms_to_nhcb, always_scrape_classic_histograms,
    extra_scrape_metrics, scrape_failure_log_file}
  static config: {targets: list, labels: mapping}
  relabeling step: {source_labels: list, separator, regex, modulus, target_label, replacement, action}
  Prometheus: {
    additionalAlertManagerConfigs: mapping, additionalAlertRelabelConfigs: mapping, additionalScrapeConfigs: mapping,
    affinity: mapping, alerting: mapping, apiserverConfig: mapping, arbitraryFSAccessThroughSMs: mapping,
    dnsConfig: mapping, exemplars: mapping, externalLabels: mapping, nodeSelector: mapping, otlp: mapping,
    persistentVolumeClaimRetentionPolicy: mapping, podMetadata: mapping, podMonitorNamespaceSelector: mapping,
    podMonitorSelector: mapping, probeNamespaceSelector: mapping, probeSelector: mapping, query: mapping,
    resources: mapping, ruleNamespaceSelector: mapping, ruleSelector: mapping, rules: mapping, runtime: mapping,
    scrapeConfigNamespaceSelector: mapping, scrapeConfigSelector: mapping, securityContext: mapping,
    serviceMonitorNamespaceSelector: mapping, serviceMonitorSelector: mapping, shardRetentionPolicy: mapping,
    shardingStrategy: mapping, storage: mapping, thanos: mapping, tracingConfig: mapping, tsdb: mapping,
    updateStrategy: mapping, web: mapping, additionalArgs: [mapping], containers: [mapping],
    excludedFromEnforcement: [mapping], hostAliases: [mapping], imagePullSecrets: [mapping], initContainers: [mapping],
    prometheusRulesExcludedFromEnforce: [mapping], remoteRead: [mapping], remoteWrite: [mapping],
    scrapeClasses: [mapping], tolerations: [mapping], topologySpreadConstraints: [mapping], volumeMounts: [mapping],
    volumes: [mapping], allowOverlappingBlocks, automountServiceAccountToken, baseImage, bodySizeLimit,
    convertClassicHistogramsToNHCB, disableCompaction, dnsPolicy, enableAdminAPI, enableOTLPReceiver,
    enableRemoteWriteReceiver, enableServiceLinks, enforcedBodySizeLimit, enforcedKeepDroppedTargets,
    enforcedLabelLimit, enforcedLabelNameLengthLimit, enforcedLabelValueLengthLimit, enforcedNamespaceLabel,
    enforcedSampleLimit, enforcedTargetLimit, externalUrl, hostNetwork, hostUsers, ignoreNamespaceSelectors, image,
    imagePullPolicy, keepDroppedTargets, labelLimit, labelNameLengthLimit, labelValueLengthLimit, listenLocal,
    logFormat, logLevel, maximumStartupDurationSeconds, minReadySeconds, nameEscapingScheme, nameValidationScheme,
    overrideHonorLabels, overrideHonorTimestamps, paused, podManagementPolicy, portName, priorityClassName,
    prometheusExternalLabelName, queryLogFile, reloadStrategy, replicaExternalLabelName, replicas, retentionSize,
    routePrefix, sampleLimit, schedulerName, scrapeClassicHistograms, scrapeFailureLogFile, scrapeNativeHistograms,
    serviceAccountName, serviceDiscoveryRole, serviceName, sha, shards, tag, targetLimit, terminationGracePeriodSeconds,
    version, walCompression, configMaps: list, enableFeatures: list, podTargetLabels: list,
    remoteWriteReceiverMessageVersions: list, scrapeProtocols: list, secrets: list, evaluationInterval: duration,
    retention: duration, ruleQueryOffset: duration, scrapeInterval: duration, scrapeTimeout: duration}
  ServiceMonitor: {
    attachMetadata: mapping, namespaceSelector: mapping, selector: mapping, bodySizeLimit,
    convertClassicHistogramsToNHCB, fallbackScrapeProtocol, jobLabel, keepDroppedTargets, labelLimit,
    labelNameLengthLimit, labelValueLengthLimit, nativeHistogramBucketLimit, nativeHistogramMinBucketFactor,
    sampleLimit, scrapeClass, scrapeClassicHistograms, scrapeNativeHistograms, selectorMechanism, serviceDiscoveryRole,
    targetLimit, endpoints: [mapping], podTargetLabels: list, scrapeProtocols: list, targetLabels: list}
  ServiceMonitor endpoint: {
    authorization: mapping, basicAuth: mapping, bearerTokenSecret: mapping, oauth2: mapping, params: mapping,
    proxyConnectHeader: mapping, tlsConfig: mapping, bearerTokenFile, enableHttp2, filterRunning, followRedirects,
    honorLabels, honorTimestamps, noProxy, path, port, proxyFromEnvironment, proxyUrl, scheme, targetPort,
    trackTimestampsStaleness, interval: duration, scrapeTimeout: duration, metricRelabelings: [mapping],
    relabelings: [mapping]}
  PodMonitor: {
    attachMetadata: mapping, namespaceSelector: mapping, selector: mapping, bodySizeLimit,
    convertClassicHistogramsToNHCB, fallbackScrapeProtocol, jobLabel, keepDroppedTargets, labelLimit,
    labelNameLengthLimit, labelValueLengthLimit, nativeHistogramBucketLimit, nativeHistogramMinBucketFactor,
    sampleLimit, scrapeClass, scrapeClassicHistograms, scrapeNativeHistograms, selectorMechanism, targetLimit,
    podMetricsEndpoints: [mapping], podTargetLabels: list, scrapeProtocols: list}
  PodMonitor endpoint: {
    authorization: mapping, basicAuth: mapping, bearerTokenSecret: mapping, oauth2: mapping, params: mapping,
    proxyConnectHeader: mapping, tlsConfig: mapping, enableHttp2, filterRunning, followRedirects, honorLabels,
    honorTimestamps, noProxy, path, port, portNumber, proxyFromEnvironment, proxyUrl, scheme, targetPort,
    trackTimestampsStaleness, interval: duration, scrapeTimeout: duration, metricRelabelings: [mapping],
    relabelings: [mapping]}
  ThanosRuler: {
    additionalArgs: [mapping], containers: [mapping], excludedFromEnforcement: [mapping], hostAliases: [mapping],
    imagePullSecrets: [mapping], initContainers: [mapping], prometheusRulesExcludedFromEnforce: [mapping],
    remoteWrite: [mapping], tolerations: [mapping], topologySpreadConstraints: [mapping], volumeMounts: [mapping],
    volumes: [mapping], affinity: mapping, alertRelabelConfigs: mapping, alertmanagersConfig: mapping,
    dnsConfig: mapping, grpcServerTlsConfig: mapping, labels: mapping, nodeSelector: mapping,
    objectStorageConfig: mapping, podMetadata: mapping, queryConfig: mapping, resources: mapping,
    ruleNamespaceSelector: mapping, ruleSelector: mapping, securityContext: mapping, storage: mapping,
    tracingConfig: mapping, updateStrategy: mapping, web: mapping, alertDropLabels: list, alertmanagersUrl: list,
    enableFeatures: list, queryEndpoints: list, alertQueryUrl, alertRelabelConfigFile, dnsPolicy, enableServiceLinks,
    enforcedNamespaceLabel, externalPrefix, hostUsers, image, imagePullPolicy, listenLocal, logFormat, logLevel,
    minReadySeconds, objectStorageConfigFile, paused, podManagementPolicy, portName, priorityClassName, replicas,
    routePrefix, ruleConcurrentEval, schedulerName, serviceAccountName, serviceName, terminationGracePeriodSeconds,
    tracingConfigFile, version, evaluationInterval: duration, resendDelay: duration, retention: duration,
    ruleGracePeriod: duration, ruleOutageTolerance: duration, ruleQueryOffset: duration}

# What the API server requires of values, by the classes of the Python client. The source is pkg/apis/*/validation of
# kubernetes/kubernetes, and tests/integration/rules/test_validation.py compares the table with a real server.
# What a feature gate, a newer release or an option of the server may allow is left out.
#
# A key is one or more paths, which lead through lists; "." is the mapping itself. Its value is a mapping with the
# constraints below that path, or clauses separated by commas:
#
#   required, absent, not empty     an empty string or list counts as absent; other clauses skip it
#   present                         like required, but it may be empty
#   A B C | not A B | 1..9 | FORMAT allowed values, also of each entry of a list or mapping; "or" joins them
#   keys FORMAT                     the same for the keys of a mapping
#   unique [FIELD[=DEFAULT]…]       among the items of all the paths; checked if the last path exists
#   exactly one of, at most one of, at least one of FIELD…
#   at most, less than, equal to PATH
#   reserved in PATH                a request for a device or huge pages has an equal limit
#   in, not in PATH…                a reference to a name
#   selects PATH, within PATH       a label selector and its labels; a CIDR and the one around it
#
# "if PATH is VALUES" and "unless PATH is VALUES" make constraints conditional; VALUES may also be "set".
formats:
  dns-label:
  - '(?=.{1,63}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?'
  - at most 63 lowercase letters, digits and hyphens, with no hyphen at either end
  dns-name:
  - '(?=.{1,253}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*'
  - at most 253 lowercase letters, digits, hyphens and dots, with a letter or digit at each end and next to each dot
  absolute-dns-name: ['(?=.{1,254}$)([a-z0-9]([-a-z0-9]*[a-z0-9])?\.)+', such a name with a final dot]
  wildcard: ['(?=.{1,253}$)\*(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)+', 'such a name after *.']
  name-prefix: ['[-.a-z0-9]{1,252}-', such a name with a final hyphen]
  search-domain: ['\.|(?=.{1,254}$)(_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?(\.|$))+', a DNS domain in lowercase]
  host-name: ['(?!\d+\.\d+\.\d+\.\d+$).*', 'a DNS name, not an IP address']
  label-key:
  - '((?=[^/]{1,253}/)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-.\w]{0,61}[A-Za-z0-9])?'
  - at most 63 letters, digits, hyphens, underscores and dots, with a letter or digit at each end, optionally after a
    lowercase domain and a slash
  annotation-key:
  - '(?i)((?=[^/]{1,253}/)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[a-z0-9]([-.\w]{0,61}[a-z0-9])?'
  - at most 63 letters, digits, hyphens, underscores and dots, with a letter or digit at each end, optionally after a
    domain and a slash
  label-value:
  - '([A-Za-z0-9]([-.\w]{0,61}[A-Za-z0-9])?)?'
  - at most 63 letters, digits, hyphens, underscores and dots, with a letter or digit at each end
  with-domain: ['.+/.+', a name with a domain such as example.com/name]
  huge-pages: ['hugepages-.+', hugepages-SIZE]
  data-key: ['(?!\.$|\.\.)[-.\w]{1,253}', 'at most 253 letters, digits, hyphens, underscores and dots']
  variable-name: ['[ -<>-~]+', printable ASCII characters other than =]
  header-name: ['[-A-Za-z0-9]+', 'letters, digits and hyphens']
  port-name:
  - '(?=.{1,15}$)(?=.*[a-z])[a-z0-9]+(-[a-z0-9]+)*'
  - a name of at most 15 lowercase letters, digits and single hyphens, with at least one letter
  no-port: ['0', 'no nodePort, or change the type']
  node-port: ['-1|\d{1,4}|[1-5]\d{4}|6[0-5]\d{3}', 'a port in the range of the cluster, by default 30000 to 32767']
  group-version: ['[^/]+/[^/]*', 'the group and the version, such as apps/v1']
  path-segment: ['(?!\.\.?$)[^/%]+', 'a name without / and %']
  api-version: ['[^/]*(/[^/]*)?', GROUP/VERSION]
  relative-path: ['(?!/|(.*/)?\.\.(/|$)).*', 'a relative path without ..']
  file-path: ['(?!/|\.\.|.*/\.\.(/|$)).*', 'a relative path without ..']
  descending-path: ['(?!(.*/)?\.\.(/|$)).*', 'a path without ..']
  absolute-path: ['/.*', a path that starts with /]
  url-path: ['(?!.*(//|/\.\.?(/|$)|%2[fF]))/.*', 'a path that starts with /, without //, /./, /../ and %2f']
  trimmed: ['\s*|\S(.*\S)?', a name without spaces around it]
  percent: ['\d+%', a percentage]
  share: ['0*(100|\d?\d)%', 'a percentage up to 100%']
  zero: ['0+%?', '0']
  quantity: ['(?!-.*[1-9]).*', 0 or more]
  positive: ['[^-1-9eE]*[1-9].*', more than 0]
  ratio: ['(?!-|0(\.\d*)?$|\d{1,3}m$).*', 1 or more]
  whole: ['(?!\d*[1-9]\d?\d?m$(?<!000m)).*', 'a whole number of bytes, such as 512Mi; m means a thousandth']
  sysctl: ['(?=.{1,253}$)([a-z0-9]([-_a-z0-9]*[a-z0-9])?[./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?', a name such as net.core.somaxconn]
  pod-label: ['metadata\.(labels|annotations)\[''.+''\]', "metadata.labels['KEY'] or metadata.annotations['KEY']"]
  huge-pages-field: ['(limits|requests)\.hugepages-.+', the same for hugepages-SIZE]
  driver: ['(?i)(?=.{1,63}$)[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*', a DNS name of at most 63 characters]
  cron-job-name: ['.{1,52}', 'at most 52 characters, because the names of its Jobs are 11 longer']
  stateful-set-name: ['.{1,54}', 'at most 52 characters, because a label of its pods has the name and a hash']
  job-name: ['.{1,63}', 'at most 63 characters, because a label of its pods has the name']
  # constraints.py also parses these four.
  ip: ['[^/\s]+', an IP address]
  cidr: ['.+/\d+\s*', an address range such as 192.0.2.0/24]
  schedule: ['@.*|(?!.*TZ)\s*(\S+\s+){4}\S+\s*', 'five cron fields such as "30 2 * * 0", with weekdays from 0 to 6, or @daily; a time zone belongs in timeZone']
  time-zone: ['.+', a name of the time zone database such as Europe/Berlin]

refused:
  # Metadata and selectors
  V1ObjectMeta:
    namespace: dns-label
    labels: keys label-key, label-value
    annotations: keys annotation-key
    finalizers: label-key
  ? V1Pod V1Deployment V1DaemonSet V1ReplicaSet V1Job V1CronJob V1Ingress V1IngressClass V1NetworkPolicy V1ResourceQuota
    V1LimitRange V1HorizontalPodAutoscaler V2HorizontalPodAutoscaler V1ConfigMap V1Secret V1ServiceAccount
    V1PersistentVolumeClaim V1PersistentVolume V1StorageClass V1PriorityClass
  : {metadata.name: dns-name}
  V1Service V1StatefulSet V1Namespace: {metadata.name: dns-label}
  V1PodDisruptionBudget V1Role V1ClusterRole V1RoleBinding V1ClusterRoleBinding: {metadata.name: path-segment}
  V1Pod V1Service V1ResourceQuota V1LimitRange: {metadata.finalizers: with-domain or kubernetes orphan foregroundDeletion}
  V1LabelSelector: {matchLabels: 'keys label-key, label-value'}
  V1LabelSelectorRequirement: {key: 'required, label-key', operator: 'required, In NotIn Exists DoesNotExist', values: label-value}
  V1LabelSelectorRequirement V1NodeSelectorRequirement V1ScopedResourceSelectorRequirement:
    if operator is In NotIn Gt Lt: {values: required}
    if operator is Exists DoesNotExist: {values: absent}

  # Workloads
  V1DeploymentSpec V1StatefulSetSpec V1DaemonSetSpec V1ReplicaSetSpec:
    replicas minReadySeconds: 0..2147483647
    selector: selects template.metadata.labels
    template.spec: {restartPolicy: Always, activeDeadlineSeconds ephemeralContainers: absent}
  V1DeploymentSpec V1StatefulSetSpec V1DaemonSetSpec V1ReplicaSetSpec V1JobSpec:
    ? template.spec.containers.volumeMounts.name template.spec.initContainers.volumeMounts.name
      template.spec.containers.volumeDevices.name
    : in template.spec.volumes.name volumeClaimTemplates.metadata.name
  V1Pod:
    spec.containers.volumeMounts.name spec.initContainers.volumeMounts.name spec.containers.volumeDevices.name: in spec.volumes.name
  V1DeploymentSpec:
    revisionHistoryLimit progressDeadlineSeconds: 0..2147483647
    progressDeadlineSeconds: positive
    minReadySeconds: less than progressDeadlineSeconds
    if minReadySeconds is 600..: {progressDeadlineSeconds: required}
  V1DeploymentStrategy: {type: RollingUpdate Recreate, if type is Recreate: {rollingUpdate: absent}}
  V1RollingUpdateDeployment:
    maxSurge: not empty, 0..2147483647 or percent
    maxUnavailable: not empty, 0..2147483647 or share
    if maxSurge is zero: {maxUnavailable: positive}
  V1DaemonSetSpec: {revisionHistoryLimit: 0..2147483647}
  V1DaemonSetUpdateStrategy:
    type: RollingUpdate OnDelete
    unless type is OnDelete:
      rollingUpdate:
        maxSurge maxUnavailable: not empty, 0..2147483647 or share
        if maxSurge is positive: {maxUnavailable: 'required, zero'}
        unless maxSurge is positive: {maxUnavailable: positive}
  V1StatefulSet: {metadata.name: stateful-set-name}
  V1StatefulSetSpec:
    serviceName: dns-label
    podManagementPolicy: OrderedReady Parallel
    ordinals.start: 0..2147483647
    persistentVolumeClaimRetentionPolicy: {whenDeleted whenScaled: Retain Delete}
    volumeClaimTemplates: {metadata.name: 'required, dns-label', spec: required}
  V1StatefulSetUpdateStrategy:
    type: RollingUpdate OnDelete Recreate
    if type is OnDelete: {rollingUpdate: absent}
    rollingUpdate: {partition: 0..2147483647, maxUnavailable: 'not empty, 1..2147483647 or share, positive'}
  V1Job: {spec: required, unless spec.manualSelector is true: {metadata.name: job-name}}
  V1JobSpec:
    ? parallelism completions backoffLimit backoffLimitPerIndex maxFailedIndexes ttlSecondsAfterFinished
    : 0..2147483647
    activeDeadlineSeconds: 0..
    completionMode: not empty, NonIndexed Indexed
    podReplacementPolicy: not empty, Failed TerminatingOrFailed
    template.spec.restartPolicy: required, OnFailure Never
    maxFailedIndexes: at most completions
    if manualSelector is true: {selector: 'required, selects template.metadata.labels'}
    if completionMode is Indexed: {parallelism: 0..100000, if parallelism is set: {completions: required}}
    unless completionMode is Indexed: {backoffLimitPerIndex maxFailedIndexes successPolicy: absent}
    if maxFailedIndexes is set: {backoffLimitPerIndex: required}
    if podFailurePolicy is set: {template.spec.restartPolicy: Never, podReplacementPolicy: Failed}
    podFailurePolicy.rules.onExitCodes.containerName: not empty, in template.spec.containers.name template.spec.initContainers.name
  V1PodFailurePolicyRule:
    .: exactly one of onExitCodes onPodConditions
    action: required, FailJob FailIndex Ignore Count
    onExitCodes: {operator: 'required, In NotIn', values: 'required, unique', if operator is In: {values: not 0}}
    onPodConditions: {type: 'required, label-key', status: True False Unknown}
  V1CronJob: {metadata.name: cron-job-name, spec: required}
  V1CronJobSpec:
    schedule: required, schedule
    timeZone: not empty, time-zone
    concurrencyPolicy: Allow Forbid Replace
    startingDeadlineSeconds: 0..
    successfulJobsHistoryLimit failedJobsHistoryLimit: 0..2147483647
    jobTemplate.spec: required
    jobTemplate.spec.selector: absent

  # Pods
  V1PodSpec:
    containers: required, unique name
    containers initContainers: unique name
    containers.ports: unique hostPort protocol=TCP hostIP
    volumes: unique name
    restartPolicy: Always OnFailure Never
    dnsPolicy: ClusterFirst ClusterFirstWithHostNet Default None
    preemptionPolicy: not empty, PreemptLowerPriority Never
    serviceAccountName nodeName priorityClassName runtimeClassName: dns-name
    hostname subdomain: dns-label
    nodeSelector: keys label-key, label-value
    activeDeadlineSeconds: 1..2147483647
    os: {name: 'required, linux windows'}
    readinessGates: {conditionType: 'required, label-key'}
    schedulingGates: unique name
    topologySpreadConstraints: unique topologyKey whenUnsatisfiable
    if dnsPolicy is None: {dnsConfig.nameservers: required}
    if hostPID is true: {shareProcessNamespace: 'false'}
    if hostNetwork is true:
      containers.ports: unique containerPort protocol=TCP hostIP
      containers: {ports: {if hostPort is 1..: {hostPort: equal to containerPort}}}
    initContainers:
      unless restartPolicy is Always: {lifecycle livenessProbe readinessProbe startupProbe: absent}
    containers.lifecycle.preStop.sleep.seconds: at most terminationGracePeriodSeconds
    initContainers.lifecycle.preStop.sleep.seconds: at most terminationGracePeriodSeconds
    unless terminationGracePeriodSeconds is set:
      containers.lifecycle.preStop.sleep.seconds: 0..30
      initContainers.lifecycle.preStop.sleep.seconds: 0..30
  V1PodSchedulingGate: {name: 'required, label-key'}
  V1PodDNSConfig: {nameservers: ip, searches: search-domain, options: {name: required}}
  V1HostAlias: {ip: 'required, ip', hostnames: dns-name}
  V1Toleration:
    key: label-key
    operator: Equal Exists Lt Gt
    effect: NoSchedule PreferNoSchedule NoExecute
    unless key is set: {operator: 'required, Exists'}
    if operator is Exists: {value: absent}
    unless operator is Exists Lt Gt: {value: label-value}
    if tolerationSeconds is set: {effect: 'required, NoExecute'}
  V1TopologySpreadConstraint:
    maxSkew minDomains: 1..2147483647
    topologyKey: required
    whenUnsatisfiable: required, DoNotSchedule ScheduleAnyway
    nodeAffinityPolicy nodeTaintsPolicy: not empty, Honor Ignore
    if whenUnsatisfiable is ScheduleAnyway: {minDomains: absent}
  V1TopologySpreadConstraint V1PodAffinityTerm:
    matchLabelKeys mismatchLabelKeys: label-key
    if matchLabelKeys is set: {labelSelector: required}
  V1PodAffinityTerm: {topologyKey: 'required, label-key', namespaces: dns-label}
  V1WeightedPodAffinityTerm V1PreferredSchedulingTerm: {weight: 1..100}
  V1NodeSelector: {nodeSelectorTerms: required, nodeSelectorTerms.matchExpressions.values: label-value}
  V1NodeSelectorRequirement: {key: 'required, label-key', operator: 'required, In NotIn Exists DoesNotExist Gt Lt'}
  V1PodSecurityContext V1SecurityContext: {runAsUser runAsGroup fsGroup supplementalGroups: 0..2147483647}
  V1PodSecurityContext: {fsGroupChangePolicy: 'not empty, OnRootMismatch Always', sysctls: unique name}
  V1Sysctl: {name: 'required, sysctl'}
  V1SecurityContext:
    if allowPrivilegeEscalation is false: {privileged: 'false', capabilities.add: not CAP_SYS_ADMIN}
  V1SeccompProfile V1AppArmorProfile:
    type: required, RuntimeDefault Localhost Unconfined
    unless type is Localhost: {localhostProfile: absent}
  V1SeccompProfile: {localhostProfile: relative-path, if type is Localhost: {localhostProfile: present}}
  V1AppArmorProfile: {if type is Localhost: {localhostProfile: required}}

  # Containers
  V1Container:
    name: required, dns-label
    image: required, trimmed
    imagePullPolicy: Always IfNotPresent Never
    terminationMessagePolicy: File FallbackToLogsOnError
    restartPolicy: not empty, Always OnFailure Never
    ports: unique name
    volumeMounts: unique mountPath
    volumeDevices: unique name, unique devicePath
    volumeDevices.name: not in volumeMounts.name
    resizePolicy: unique resourceName
    livenessProbe.successThreshold startupProbe.successThreshold: 0..1
    readinessProbe.terminationGracePeriodSeconds: absent
  V1ContainerResizePolicy: {resourceName: 'required, cpu memory', restartPolicy: 'required, NotRequired RestartContainer'}
  V1ContainerPort: {name: port-name, containerPort: 1..65535, hostPort: 0..65535}
  V1ContainerPort V1ServicePort V1NetworkPolicyPort: {protocol: TCP UDP SCTP}
  V1ResourceRequirements:
    requests limits: keys cpu memory ephemeral-storage or huge-pages or with-domain, keys label-key, quantity
    requests: at most limits, reserved in limits
  V1EnvVar: {name: 'required, variable-name', .: at most one of value valueFrom, valueFrom: exactly one of fieldRef resourceFieldRef configMapKeyRef secretKeyRef fileKeyRef}
  V1EnvVarSource:
    fieldRef.fieldPath: metadata.name metadata.namespace metadata.uid spec.nodeName spec.host spec.serviceAccountName
      status.hostIP status.hostIPs status.podIP status.podIPs or pod-label
  V1ObjectFieldSelector: {apiVersion: v1, fieldPath: required}
  V1ResourceFieldSelector:
    resource: required, limits.cpu limits.memory limits.ephemeral-storage requests.cpu requests.memory
      requests.ephemeral-storage or huge-pages-field
  V1ConfigMapKeySelector V1SecretKeySelector: {name: 'required, dns-name', key: 'required, data-key'}
  V1EnvFromSource: {.: exactly one of configMapRef secretRef, prefix: variable-name}
  V1ConfigMapEnvSource V1SecretEnvSource: {name: 'required, dns-name or name-prefix'}
  V1Probe:
    .: exactly one of exec httpGet tcpSocket grpc
    initialDelaySeconds timeoutSeconds periodSeconds successThreshold failureThreshold: 0..2147483647
    terminationGracePeriodSeconds: 1..
  V1LifecycleHandler: {.: exactly one of exec httpGet tcpSocket sleep, sleep.seconds: 0..}
  V1ExecAction: {command: required}
  V1HTTPGetAction V1TCPSocketAction V1GRPCAction: {port: 'required, 1..65535 or port-name'}
  V1HTTPGetAction: {scheme: HTTP HTTPS, httpHeaders: {name: 'required, header-name'}}
  V1VolumeMount:
    .: at most one of subPath subPathExpr
    name mountPath: required
    subPath subPathExpr: relative-path
    mountPropagation: not empty, None HostToContainer Bidirectional
    recursiveReadOnly: not empty, Disabled IfPossible Enabled
    if recursiveReadOnly is IfPossible Enabled: {readOnly: 'required, true', mountPropagation: None}
  V1VolumeDevice: {name devicePath: required, devicePath: descending-path}

  # Volumes
  V1Volume:
    .: at most one of
    name: required, dns-label
    secret: {secretName: required}
    configMap: {name: required}
    persistentVolumeClaim: {claimName: required}
    emptyDir.sizeLimit: quantity
    ephemeral: {volumeClaimTemplate: required}
    csi: {driver: 'required, driver'}
  V1HostPathVolumeSource:
    path: required, descending-path
    type: DirectoryOrCreate Directory FileOrCreate File Socket CharDevice BlockDevice
  V1NFSVolumeSource: {server: required, path: 'required, absolute-path'}
  V1SecretVolumeSource V1ConfigMapVolumeSource V1DownwardAPIVolumeSource V1ProjectedVolumeSource: {defaultMode: 0..511}
  V1ProjectedVolumeSource:
    sources: at most one of
    sources.secret sources.configMap: {name: required}
    sources.secret.items sources.downwardAPI.items sources.configMap.items: unique path
  V1ServiceAccountTokenProjection: {path: 'required, file-path', expirationSeconds: 600..4294967296}
  V1KeyToPath: {key: required}
  V1KeyToPath V1DownwardAPIVolumeFile: {path: 'required, file-path', mode: 0..511}
  V1DownwardAPIVolumeFile:
    .: exactly one of fieldRef resourceFieldRef
    fieldRef.fieldPath: metadata.name metadata.namespace metadata.uid metadata.labels metadata.annotations or pod-label
    resourceFieldRef: {containerName: required}
  V1PersistentVolumeClaimSpec V1PersistentVolumeSpec:
    accessModes: required, ReadWriteOnce ReadOnlyMany ReadWriteMany ReadWriteOncePod
    storageClassName: dns-name
    volumeMode: not empty, Filesystem Block
    if accessModes is ReadWriteOncePod: {accessModes: ReadWriteOncePod}
  V1PersistentVolumeClaimSpec: {resources.requests.storage: 'required, positive'}
  V1PersistentVolumeSpec: {capacity.storage: 'required, positive', persistentVolumeReclaimPolicy: Retain Delete Recycle}
  V1StorageClass: {reclaimPolicy: Retain Delete, volumeBindingMode: Immediate WaitForFirstConsumer}
  V1ConfigMap V1Secret: {data binaryData stringData: keys data-key}

  # Services, Ingresses and NetworkPolicies
  V1ServiceSpec:
    type: ClusterIP NodePort LoadBalancer ExternalName
    selector: keys label-key, label-value
    ports: unique name=unnamed, unique port protocol=TCP, unique nodePort protocol=TCP
    sessionAffinity: ClientIP None
    externalTrafficPolicy: Cluster Local
    externalIPs: ip
    clusterIP clusterIPs: None or ip
    ipFamilies: IPv4 IPv6, unique
    ipFamilyPolicy: not empty, SingleStack PreferDualStack RequireDualStack
    trafficDistribution: not empty, PreferClose PreferSameZone PreferSameNode
    loadBalancerClass: not empty, label-key
    loadBalancerSourceRanges: cidr
    if ports.name is set: {ports: {name: required}}
    if sessionAffinity is ClientIP: {sessionAffinityConfig.clientIP.timeoutSeconds: 1..86400}
    if type is NodePort LoadBalancer: {clusterIP: not None}
    if type is ExternalName: {externalName: 'required, dns-name or absolute-dns-name', clusterIP ipFamilies ipFamilyPolicy: absent}
    unless type is ExternalName:
      internalTrafficPolicy: not empty, Cluster Local
      unless clusterIP is None: {unless clusterIPs is None: {ports: required}}
    unless type is LoadBalancer:
      loadBalancerSourceRanges loadBalancerClass allocateLoadBalancerNodePorts: absent
    unless type is NodePort LoadBalancer: {unless externalIPs is set: {externalTrafficPolicy: absent}}
    unless type is NodePort LoadBalancer ExternalName: {ports.nodePort: no-port}
  V1ServicePort: {name: dns-label, port: 1..65535, nodePort: node-port, targetPort: 0..65535 or port-name, appProtocol: 'not empty, label-key'}
  V1IngressSpec:
    .: at least one of rules defaultBackend
    ingressClassName: not empty, dns-name
    tls: {hosts: dns-name or wildcard, secretName: dns-name}
    rules: {host: 'dns-name or wildcard, host-name', http: {paths: required}}
  V1HTTPIngressPath:
    pathType: required, Exact Prefix ImplementationSpecific
    path: absolute-path
    if pathType is Exact Prefix: {path: 'required, url-path'}
  V1IngressBackend:
    .: exactly one of service resource
    resource: {apiGroup: 'not empty, dns-name', kind name: 'required, path-segment'}
    service: {name: 'required, dns-label', port: required}
  V1ServiceBackendPort: {name: port-name, if name is set: {number: 0..0}, unless name is set: {number: 'required, 1..65535'}}
  V1NetworkPolicySpec: {policyTypes: Ingress Egress, if policyTypes is Ingress: {if policyTypes is Egress: {policyTypes: unique}}}
  V1NetworkPolicyPeer:
    .: at least one of podSelector namespaceSelector ipBlock
    if ipBlock is set: {podSelector namespaceSelector: absent}
  V1IPBlock: {cidr: 'required, cidr', except: 'cidr, within cidr'}
  V1NetworkPolicyPort:
    protocol: not empty
    port: not empty, 1..65535 or port-name, at most endPort
    if endPort is set: {port endPort: 'required, 1..65535'}

  # Autoscalers, budgets, quotas and roles
  V1HorizontalPodAutoscalerSpec V2HorizontalPodAutoscalerSpec:
    maxReplicas targetCPUUtilizationPercentage: 1..2147483647
    minReplicas: 0..2147483647, at most maxReplicas
    scaleTargetRef: {unless kind is ReplicationController: {apiVersion: 'required, group-version'}}
    unless metrics.type is Object External: {minReplicas: positive}
  V1CrossVersionObjectReference V2CrossVersionObjectReference: {kind name: 'required, path-segment', apiVersion: api-version}
  V2MetricSpec:
    .: exactly one of resource containerResource pods object external
    type: required, Resource ContainerResource Pods Object External
    if type is Resource: {resource: required}
    if type is ContainerResource: {containerResource: required}
    if type is Pods: {pods.target.averageValue: required}
    if type is Object: {object: required}
    if type is External: {external: required}
    resource containerResource: {name: required, target: exactly one of averageUtilization averageValue}
    containerResource: {container: 'required, dns-label', name: cpu memory ephemeral-storage or huge-pages or with-domain}
    object.target: at least one of value averageValue
    external.target: exactly one of value averageValue
  V2MetricIdentifier: {name: 'required, path-segment'}
  V2MetricTarget: {type: 'required, Utilization Value AverageValue', value averageValue: positive, averageUtilization: 1..2147483647}
  V2HPAScalingRules: {stabilizationWindowSeconds: 0..3600, selectPolicy: 'not empty, Max Min Disabled', policies: not empty}
  V2HPAScalingPolicy: {type: 'required, Pods Percent', value: 1..2147483647, periodSeconds: 1..1800}
  V1PodDisruptionBudgetSpec:
    .: at most one of minAvailable maxUnavailable
    minAvailable maxUnavailable: not empty, 0..2147483647 or share
    unhealthyPodEvictionPolicy: not empty, IfHealthyBudget AlwaysAllow
  # LNT-080 has the constraints that also apply to the quotas and limits in custom resources.
  V1ResourceQuotaSpec:
    hard: keys label-key, quantity
    scopes scopeSelector.matchExpressions.scopeName:
      Terminating NotTerminating BestEffort NotBestEffort PriorityClass CrossNamespacePodAffinity VolumeAttributesClass
    if scopes is Terminating: {scopes: not NotTerminating}
    if scopes is BestEffort: {scopes: not NotBestEffort}
  V1ScopedResourceSelectorRequirement:
    scopeName operator: required
    operator: In NotIn Exists DoesNotExist
    unless scopeName is PriorityClass VolumeAttributesClass: {operator: Exists}
  V1LimitRangeSpec: {limits: unique type}
  V1LimitRangeItem:
    type: required, Container Pod PersistentVolumeClaim or with-domain, label-key
    min max default defaultRequest maxLimitRequestRatio: keys label-key
    maxLimitRequestRatio: ratio
    if type is Container Pod:
      min max default defaultRequest maxLimitRequestRatio: keys cpu memory ephemeral-storage or huge-pages or with-domain
    if type is PersistentVolumeClaim: {unless min.storage is set: {max.storage: required}}
  V1PolicyRule: {verbs: required, unless nonResourceURLs is set: {apiGroups resources: required}}
  V1RoleBinding: {roleRef.kind: Role ClusterRole}
  V1ClusterRoleBinding: {roleRef.kind: ClusterRole, subjects: {if kind is ServiceAccount: {namespace: required}}}
  V1RoleRef: {apiGroup: rbac.authorization.k8s.io, kind name: required}
  RbacV1Subject:
    name: required
    kind: required, ServiceAccount User Group
    if kind is ServiceAccount: {apiGroup: absent, name: dns-name}
    if kind is User Group: {apiGroup: rbac.authorization.k8s.io}

# pkg/api/pod/warnings.go
warned:
  V1Container: {env: unique name}
  V1ResourceRequirements: {requests.memory limits.memory requests.ephemeral-storage limits.ephemeral-storage: whole}
  # AVL-SPR-001 reports this for workloads.
  V1Pod: {spec.topologySpreadConstraints: {labelSelector: required}}

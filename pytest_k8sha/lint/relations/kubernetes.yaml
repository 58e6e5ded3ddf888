# The relations of Kubernetes' own kinds. Checks cover the Services of Ingresses and StatefulSets, and scale targets.
Pod:
  references:
  - at: spec.{containers[].env[].valueFrom.configMapKeyRef,initContainers[].env[].valueFrom.configMapKeyRef,containers[].envFrom[].configMapRef,initContainers[].envFrom[].configMapRef,volumes[].configMap,volumes[].projected.sources[].configMap}.name
    to: ConfigMap
    confused_with: Secret
    built_in: [kube-root-ca.crt]
    effect: the pod does not start
  - at: spec.{containers[].env[].valueFrom.secretKeyRef.name,initContainers[].env[].valueFrom.secretKeyRef.name,containers[].envFrom[].secretRef.name,initContainers[].envFrom[].secretRef.name,volumes[].secret.secretName,volumes[].projected.sources[].secret.name}
    to: Secret
    confused_with: ConfigMap
    effect: the pod does not start
  - {at: "spec.imagePullSecrets[].name", to: Secret, effect: images are pulled without these credentials}
  - at: spec.volumes[].persistentVolumeClaim.claimName
    to: PersistentVolumeClaim
    confused_with: PersistentVolume
    effect: the pod stays pending
  - {at: spec.serviceAccountName, to: ServiceAccount, built_in: [default], effect: no pod is created}
  - {at: spec.priorityClassName, to: PriorityClass.scheduling.k8s.io, built_in: [system-*], effect: no pod is created}
  - {at: spec.runtimeClassName, to: RuntimeClass.node.k8s.io, effect: no pod is created}
  limits:
  - at: spec.containers[].{command,args}
    less: "[--leader-elect-renew-deadline]"
    than: "[--leader-elect-lease-duration]"
    effect: the program exits when it starts its leader election
    certain: true
  - at: spec.containers[].{command,args}
    less: "[--leader-elect-retry-period]"
    factor: 1.2
    than: "[--leader-elect-renew-deadline]"
    effect: the program exits when it starts its leader election
    certain: true
CronJob.batch:
  limits:
  - at: spec
    less: "10"
    than: startingDeadlineSeconds
    or_equal: true
    zero_is_limit: true
    effect: the controller may miss the deadline and skip the job
RoleBinding.rbac.authorization.k8s.io ClusterRoleBinding.rbac.authorization.k8s.io:
  references:
  - at: roleRef.name
    to: Role.rbac.authorization.k8s.io ClusterRole.rbac.authorization.k8s.io
    form: (?P<name>[\w.:-]+)
    built_in: ["system:*", cluster-admin, admin, edit, view, extension-apiserver-authentication-reader]
    effect: the binding grants nothing
  - at: subjects[kind=ServiceAccount].name
    to: ServiceAccount
    built_in: [default]
    effect: no pod gets these permissions
Ingress.networking.k8s.io:
  references:
  - {at: spec.ingressClassName, to: IngressClass.networking.k8s.io, effect: no controller serves it}
  - {at: "spec.tls[].secretName", to: Secret, effect: clients get the controller's default certificate}
IngressClass.networking.k8s.io:
  claims:
  - at: metadata.annotations['ingressclass.kubernetes.io/is-default-class'=true].'ingressclass.kubernetes.io/is-default-class'
    resource: to be the default class
    within: {}
    effect: an Ingress without a class may get either
StorageClass.storage.k8s.io:
  claims:
  - at: metadata.annotations['storageclass.kubernetes.io/is-default-class'=true].'storageclass.kubernetes.io/is-default-class'
    resource: to be the default class
    within: {}
    effect: a claim without a class gets whichever was created last
PriorityClass.scheduling.k8s.io:
  claims:
  - at: globalDefault
    resource: to be the default class
    within: {}
    effect: the API server refuses the second one
    certain: true
PersistentVolumeClaim:
  references:
  - {at: spec.storageClassName, to: StorageClass.storage.k8s.io, effect: no volume is provisioned}
  - {at: spec.volumeName, to: PersistentVolume, any_namespace: true, effect: the claim stays pending}
  claims:
  - at: spec.volumeName
    resource: the volume {name}
    within: {}
    effect: one of the claims stays pending
    certain: true
StatefulSet.apps:
  references:
  - at: spec.volumeClaimTemplates[].spec.storageClassName
    to: StorageClass.storage.k8s.io
    effect: no volume is provisioned
  quorums:
  - at: spec.replicas
    runs: '^(\S*/)?etcd[:@ ](?![\s\S]*(grpc-proxy|gateway) start)'
    effect: etcd needs a majority
    remedy: >-
      add one replica, and list it in --initial-cluster in the same change. If etcd already runs, first run
      `etcdctl member add` for it, unless its start script does, and also set --initial-cluster-state=existing
  - at: spec.replicas
    runs: '^(\S*/)?(cp-|kubernetes-)?zookeeper[:@ ]'
    effect: ZooKeeper needs a majority
    remedy: >-
      add one replica, and add it to the list of servers of every member in the same change. Plan for a short
      outage: a member with the old list can stop serving until it restarts
StatefulSet.apps Deployment.apps:
  quorums:
  - at: spec.replicas
    runs: '^(\S*/)?(redis|valkey)-sentinel[:@ ]|\b(redis|valkey)-(sentinel \S+\.conf|server .*--sentinel\s)'
    effect: a failover needs a majority of the Sentinels
Service:
  claims:
  - at: spec.ports[].nodePort
    resource: the node port {name}
    within: {}
    effect: one cluster accepts only one of the Services
    certain: true
  - at: spec[!clusterIP=None].clusterIP
    resource: the cluster IP {name}
    within: {}
    effect: one cluster accepts only one of the Services
    certain: true
HorizontalPodAutoscaler.autoscaling:
  references:
  - at: spec.scaleTargetRef.name
    to: Deployment.apps StatefulSet.apps
    excludes: spec.replicas
    effect: each apply resets the number of replicas that the autoscaler chose
    remedy: >-
      remove spec.replicas from the workload, but first from its last applied configuration, with kubectl apply
      edit-last-applied: otherwise the next client-side apply scales it to 1 replica once
    severity: note
    rule: LNT-117
    code: replicas-set
  claims:
  - at: spec.scaleTargetRef.name
    resource: the workload {name}
    within: {metadata.namespace: "", spec.scaleTargetRef.kind: ""}
    effect: neither autoscaler scales it
ValidatingWebhookConfiguration.admissionregistration.k8s.io MutatingWebhookConfiguration.admissionregistration.k8s.io:
  references:
  - {at: "webhooks[].clientConfig.service.name", to: Service, together: true, effect: every call of the webhook fails}
  - at: webhooks[].clientConfig.service.name
    to: Service
    member: port
    requires: &ports spec[!externalName].ports[].port
    effect: every call of the webhook fails
ValidatingAdmissionPolicyBinding.admissionregistration.k8s.io:
  references:
  - at: spec.policyName
    to: ValidatingAdmissionPolicy.admissionregistration.k8s.io
    any_namespace: true
    together: true
    effect: nothing is validated
APIService.apiregistration.k8s.io:
  references:
  - {at: spec.service.name, to: Service, together: true, effect: the API is unavailable}
  - {at: spec.service.name, to: Service, member: port, requires: *ports, effect: the API is unavailable}
CustomResourceDefinition.apiextensions.k8s.io:
  references:
  - {at: spec.conversion.webhook.clientConfig.service.name, to: Service, effect: its versions cannot be converted}

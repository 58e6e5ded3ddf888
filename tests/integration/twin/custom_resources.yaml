# Objects for the CRDs of other projects. CANARY and 97531 mark what must not be copied.
apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: db}
spec:
  instances: 3
  storage: {size: 1Gi}
  env: [{name: A, value: CANARY}]
  bootstrap: {initdb: {postInitSQL: ["CREATE ROLE app PASSWORD 'CANARY'"]}}
  postgresql: {parameters: {archive_command: CANARY}, pg_hba: [host all all all ldap ldapbindpasswd=CANARY]}
  externalClusters: [{name: old, connectionParameters: {password: CANARY}}]
---
apiVersion: argoproj.io/v1alpha1
kind: Rollout
metadata: {name: web}
spec:
  replicas: 3
  selector: {matchLabels: {app: web}}
  strategy: {canary: {analysis: {args: [{name: key, value: CANARY}]}}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: a, image: "a:1", args: [--dsn=CANARY], env: [{name: A, value: CANARY}]}]}
---
apiVersion: core.strimzi.io/v1
kind: StrimziPodSet
metadata: {name: kafka}
spec:
  selector: {matchLabels: {app: kafka}}
  pods: [{metadata: {name: kafka-0}, spec: {containers: [{name: a, env: [{name: A, value: CANARY}]}]}}]
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata: {name: kafka}
spec:
  kafka:
    listeners: [{name: plain, port: 9092, type: internal, tls: false}]
    config: {sasl.jaas.config: CANARY, ssl.key.password: 97531}
    jvmOptions: {javaSystemProperties: [{name: a, value: CANARY}]}
---
apiVersion: ceph.rook.io/v1
kind: CephCluster
metadata: {name: ceph}
spec:
  annotations: {mon: {example.com/agent: CANARY}}
  cephConfig: {global: {rgw_keystone_admin_user: CANARY}}
  security: {kms: {connectionDetails: {VAULT_ROLE_ID: CANARY}}}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: chart}
spec:
  interval: 1h30m
  chartRef: {kind: OCIRepository, name: chart}
  values: {users: [{name: CANARY, code: 97531}]}
  postRenderers: [{kustomize: {patches: [{patch: "password: CANARY"}]}}]
---
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: app}
spec:
  project: default
  destination: {name: in-cluster}
  source:
    repoURL: https://git:CANARY@git.invalid/app
    helm: {values: "a: CANARY", valuesObject: {name: CANARY}, parameters: [{name: a, value: CANARY}]}
---
apiVersion: networking.istio.io/v1beta1
kind: ProxyConfig
metadata: {name: proxy}
spec: {environmentVariables: {A: CANARY, CODE: "97531"}}
---
apiVersion: extensions.istio.io/v1alpha1
kind: WasmPlugin
metadata: {name: login}
spec:
  url: oci://registry.invalid/login
  pluginConfig: {basic_auth_rules: [{credentials: ["a:CANARY"]}], consumers: [{name: a, key: CANARY}]}
  vmConfig: {env: [{name: A, value: CANARY}]}
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: HTTPRoute
metadata: {name: web}
spec:
  rules:
  - matches: [{path: {value: /hooks/CANARY}, queryParams: [{name: a, value: CANARY}]}]
    filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Authorization, value: CANARY}]}}]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: web}
spec:
  endpointSelector: {}
  ingress: [{toPorts: [{rules: {http: [{headers: ["A: CANARY"], headerMatches: [{name: A, value: CANARY}]}]}}]}]
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: worker}
spec:
  scaleTargetRef: {name: worker}
  triggers: [{type: rabbitmq, metadata: {host: "amqp://a:CANARY@queue.invalid"}}]
---
apiVersion: capsule.clastix.io/v1beta2
kind: Tenant
metadata: {name: acme}
spec: {owners: [{kind: User, name: alice}], data: {registryLogin: CANARY}}
---
apiVersion: controlplane.cluster.x-k8s.io/v1beta2
kind: KubeadmControlPlane
metadata: {name: guest}
spec:
  version: v1.34.0
  machineTemplate: {spec: {infrastructureRef: {apiGroup: example.com, kind: Template, name: guest}}}
  kubeadmConfigSpec:
    files: [{path: /etc/cloud.conf, content: CANARY}]
    users: [{name: a, passwd: CANARY}]
    preKubeadmCommands: [CANARY]
---
apiVersion: work.open-cluster-management.io/v1
kind: ManifestWork
metadata: {name: work}
spec:
  workload:
    manifests:
    - {apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {name: CANARY}}
    - apiVersion: types.kubefed.io/v1beta1
      kind: FederatedPrometheus
      metadata: {name: a}
      spec: {template: {spec: {containers: [], additionalArgs: [{name: a, value: CANARY}]}}}
---
# The preferred version is not the stored one, so the source cannot list it without its conversion webhook.
apiVersion: addon.open-cluster-management.io/v1alpha1
kind: ManagedClusterAddOn
metadata: {name: addon}
spec: {}

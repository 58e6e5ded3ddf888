# The set-up that the mutants in fixtures/mutants/changes alter. The test adds the Deployments.
apiVersion: v1
kind: List
items:
- {apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: a}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: logs, labels: {team: b}}}
- {apiVersion: v1, kind: Namespace, metadata: {name: legacy}}
- {apiVersion: v1, kind: Secret, metadata: {name: login, namespace: shop}, stringData: {password: canary-in-a-secret}}
- apiVersion: v1
  kind: Secret
  metadata: {name: registry, namespace: shop}
  type: kubernetes.io/dockerconfigjson
  immutable: true
  stringData: {.dockerconfigjson: "{}"}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: settings, namespace: shop}, data: {mode: canary-in-a-map}}
- apiVersion: v1
  kind: Service
  metadata: {name: ingester, namespace: logs}
  spec: {type: NodePort, selector: {app: ingester}, ports: [{port: 80, targetPort: http}]}
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata: {name: isolate, namespace: logs}
  spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}]}
- apiVersion: policy/v1
  kind: PodDisruptionBudget
  metadata: {name: ingester, namespace: logs}
  spec: {minAvailable: 2, selector: {matchLabels: {app: ingester}}}
- apiVersion: autoscaling/v2
  kind: HorizontalPodAutoscaler
  metadata: {name: ingester, namespace: logs}
  spec: {maxReplicas: 9, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: ingester}}
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  metadata: {name: zonal}
  provisioner: disk.example.com
  parameters: {tier: premium}
  volumeBindingMode: WaitForFirstConsumer
- apiVersion: v1
  kind: PersistentVolume
  metadata: {name: chunks}
  spec:
    accessModes: [ReadWriteOnce]
    capacity: {storage: 1Gi}
    persistentVolumeReclaimPolicy: Delete
    csi: {driver: disk.example.com, volumeHandle: chunks}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: chunks, namespace: logs}
  spec: {accessModes: [ReadWriteOnce], storageClassName: "", volumeName: chunks, resources: {requests: {storage: 1Gi}}}
- apiVersion: apps/v1
  kind: StatefulSet
  metadata: {name: db, namespace: shop}
  spec:
    replicas: 0
    serviceName: db
    selector: {matchLabels: {app: db}}
    template:
      metadata: {labels: {app: db}}
      spec: {containers: [{name: db, image: "db:1"}]}
    volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], storageClassName: zonal, resources: {requests: {storage: 1Gi}}}
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {name: queues.example.com}
  spec:
    group: example.com
    scope: Namespaced
    names: {kind: Queue, plural: queues}
    versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {engine: {type: string}}}}}}
- {apiVersion: example.com/v1, kind: Queue, metadata: {name: jobs, namespace: logs}, spec: {engine: classic}}

# What Velero reports after a nightly backup of two namespaces. The second has a volume, and a pod with a hook.
apiVersion: velero.io/v1
kind: BackupStorageLocation
metadata: {name: default, namespace: velero}
spec: {provider: velero.io/aws, default: true, objectStorage: {bucket: backups}}
status: {phase: Available, lastValidationTime: "${now}"}
---
apiVersion: velero.io/v1
kind: Schedule
metadata: {name: nightly, namespace: velero}
spec: {schedule: 0 1 * * *, template: {includedNamespaces: [vault, cellar]}}
status: {phase: Enabled}
---
apiVersion: velero.io/v1
kind: Backup
metadata: {name: good, namespace: velero, labels: {velero.io/schedule-name: nightly}}
spec: {includedNamespaces: [vault, cellar], storageLocation: default, ttl: 720h0m0s}
status: {phase: Completed, startTimestamp: "${now}", completionTimestamp: "${now}", hookStatus: {hooksAttempted: 1}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: wine}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: disk
  csi: {driver: ebs.csi.aws.com, volumeHandle: wine}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wine, namespace: cellar}
spec: {volumeName: wine, storageClassName: disk, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: scribe
  namespace: cellar
  annotations: {pre.hook.backup.velero.io/command: '["/bin/flush"]'}
spec: {nodeName: node-0, containers: [{name: scribe, image: "scribe:1"}]}

# One replica with a volume. The test gives its role, and the address of its standby.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: guestbook}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: guestbook}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: guestbook}}
  template:
    metadata: {labels: {app: guestbook}}
    spec:
      securityContext: {fsGroup: 65532}
      volumes: [{name: data, persistentVolumeClaim: {claimName: guestbook}}]
      containers:
      - name: guestbook
        image: guestbook:dev
        env:
        - {name: DATA, value: /data}
        - {name: ROLE, value: "${role}"}
        - {name: STANDBY, value: "${standby}"}
        - {name: REPLICATION_DELAY, value: "0"}
        ports: [{name: http, containerPort: 8080}]
        volumeMounts: [{name: data, mountPath: /data}]
        readinessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: guestbook}
spec:
  selector: {app: guestbook}
  ports: [{port: 80, targetPort: http}]

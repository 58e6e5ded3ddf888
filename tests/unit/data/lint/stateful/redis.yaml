apiVersion: apps/v1
kind: Deployment
metadata: {name: sessions, namespace: shop}
spec:
  replicas: 1
  selector: {matchLabels: {app: sessions}}
  template:
    metadata: {labels: {app: sessions}}
    spec:
      containers:
        - name: redis
          image: redis:7.2-alpine
          args: [--appendonly, "yes"]
          livenessProbe: {exec: {command: [sh, -c, redis-cli ping]}}
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: sessions}}]
---
apiVersion: batch/v1
kind: Job
metadata: {name: sessions-save, namespace: shop}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: save
          image: valkey/valkey:8.0
          env: [{name: SERVER, value: sessions}]
          command: [bash, -ec]
          args:
            - |
              before=$(redis-cli -h $(SERVER) lastsave)
              redis-cli -h "$SERVER" bgsave
              until [ "$(redis-cli -h $SERVER lastsave)" -gt "$before" ]; do sleep "${PAUSE:-1}"; done
              valkey-cli -h "$SERVER" --rdb /dumps/sessions.rdb
          volumeMounts: [{name: dumps, mountPath: /dumps}]
      volumes: [{name: dumps, persistentVolumeClaim: {claimName: dumps}}]

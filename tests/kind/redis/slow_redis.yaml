# Redis with Sentinel and default durability. The servers start one after the other, and the Sentinels later still.
# The password is only in a configuration file, which is neither in a usual folder nor on a volume.
apiVersion: v1
kind: Service
metadata: {name: store}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: store}, ports: [{port: 6379}]}
---
apiVersion: v1
kind: Service
metadata: {name: watch}
spec: {clusterIP: None, selector: {app: watch}, ports: [{port: 26379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  serviceName: store
  replicas: 3
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      terminationGracePeriodSeconds: 5
      securityContext: {fsGroup: 999}
      containers:
      - name: server
        image: REDIS_IMAGE
        env: [{name: SPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
        command:
        - sh
        - -c
        - |
          domain=store.$SPACE.svc.cluster.local
          leader=$(timeout 2 redis-cli -h watch -p 26379 sentinel get-master-addr-by-name store 2> /dev/null | head -n 1)
          : "${leader:=store-0.$domain}"
          {
            echo 'requirepass "fixture-password"'
            echo 'masterauth "fixture-password"'
            echo "replica-announce-ip $(hostname).$domain"
            [ "$leader" = "$(hostname).$domain" ] || echo "replicaof $leader 6379"
          } > /tmp/settings
          exec redis-server /tmp/settings --dir /data --appendonly yes --repl-diskless-sync-delay 0
        readinessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: watch}
spec:
  serviceName: watch
  replicas: 3
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: watch}}
  template:
    metadata: {labels: {app: watch}}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - name: sentinel
        image: REDIS_IMAGE
        env: [{name: SPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}]
        command:
        - sh
        - -c
        - |
          domain=store.$SPACE.svc.cluster.local
          # A Sentinel that restarted while the primary's name does not resolve could not join the others.
          for pod in store-0 store-1 store-2; do
            until timeout 2 redis-cli -h $pod.$domain ping 2>&1 | grep -q NOAUTH; do sleep 1; done
          done
          printf 'sentinel %s\n' 'resolve-hostnames yes' 'announce-hostnames yes' "monitor store store-0.$domain 6379 2" \
            'auth-pass store fixture-password' 'down-after-milliseconds store 3000' 'failover-timeout store 10000' > /tmp/watch
          exec redis-sentinel /tmp/watch
        readinessProbe: {tcpSocket: {port: 26379}, periodSeconds: 1}

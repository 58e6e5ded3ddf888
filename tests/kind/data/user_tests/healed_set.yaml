# Partial objects: replicated_set.yaml after the container of store-0 was killed once.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
status: {readyReplicas: 2}
---
apiVersion: v1
kind: Pod
metadata: {name: store-0}
status:
  containerStatuses: [{ready: true, restartCount: 1}]

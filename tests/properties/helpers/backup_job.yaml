# A CronJob whose last backup has just succeeded. It is due so rarely that no Job starts during a test.
apiVersion: batch/v1
kind: CronJob
metadata: {name: backup, namespace: shop}
spec:
  schedule: 15 2 29 2 *
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers: [{name: dump, image: "dump:1"}]
status: {lastScheduleTime: "${now}", lastSuccessfulTime: "${now}"}
---
# The check skips active CronJobs if all nodes are simulated.
apiVersion: v1
kind: Node
metadata: {name: real}
spec: {unschedulable: true}

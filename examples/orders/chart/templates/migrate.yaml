apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
  annotations: {helm.sh/hook: "post-install,post-upgrade"}
spec:
  activeDeadlineSeconds: 300
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsUser: {{ .Values.runAsUser }}
      containers:
      - name: migrate
        image: {{ .Values.image }}
        env: [{name: PGHOST, value: db}]
        envFrom: [{secretRef: {name: db}}]
        command:
        - bash
        - -ec
        - |
          until pg_isready; do sleep 1; done
          psql -c 'create table if not exists orders (id serial primary key, item text not null)'

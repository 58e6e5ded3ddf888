system: Zalando's Postgres Operator
source: https://github.com/zalando/postgres-operator
versions: [v1.10.0, v2.0.1]
groups: []
page: databases.md
read: pods by their labels, and the servers by `psql` in them
assumed:
  application:
    is: application=spilo
    text: "application: spilo"
    at: charts/postgres-operator/values.yaml
    says: the label of each server's pod, unless `cluster_labels` of the operator has others
  cluster:
    is: cluster-name
    text: "cluster_name_label: cluster-name"
    at: charts/postgres-operator/values.yaml
    says: the label that names the cluster of a pod
  container:
    is: postgres
    text: PostgresContainerName
    at: pkg/util/constants/kubernetes.go
    says: the container that runs the server
not_judged:
- the object postgresql, and operators with labels of their own

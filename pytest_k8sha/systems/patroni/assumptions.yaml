system: Patroni
source: https://github.com/patroni/patroni
versions: [v3.0.0, v4.1.4]
groups: []
page: databases.md
read: pods by their labels, and the servers by `psql` in them
levels: [state, behaviour]
ran: "3.0.2"
assumed:
  application:
    is: application=patroni
    text: "application: patroni"
    at: kubernetes/patroni_k8s.yaml
    says: the label of each pod
  cluster:
    is: cluster-name
    at: kubernetes/patroni_k8s.yaml
    says: the label that names the cluster of a pod
  citus_group:
    is: citus-group
    at: kubernetes/citus_k8s.yaml
    says: the label that tells the groups of a Citus cluster apart; each group has a leader
  superuser:
    is: [PATRONI_SUPERUSER_USERNAME, PATRONI_SUPERUSER_PASSWORD]
    at: kubernetes/patroni_k8s.yaml
    says: the variables by which `psql` logs in
  dynamic_configuration:
    is: patroni.dynamic.json
    at: patroni/config.py
    says: the copy of the cluster's configuration in the data directory
  timeouts:
    is: [ttl, loop_wait, retry_timeout]
    at: patroni/config.py
    says: the lifetime of the leader's lock, the interval of Patroni's loop, and how long it retries its store; by default 30, 10 and 10 seconds
not_judged:
- Patroni outside Kubernetes
- the data of Citus workers as a whole; the dump of the coordinator counts

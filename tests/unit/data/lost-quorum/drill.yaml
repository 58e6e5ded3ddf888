scenario: Two of three members of etcd are lost, and the cluster is restored from a snapshot.
rationale: Without a quorum only a restore brings the control plane back.
service: Kubernetes API
objectives: {rto: 3m, rpo: 2m}
scope: [etcd, API servers, Deployment web]
exclusions: [persistent volumes, the age of scheduled snapshots (the drill takes its own)]
people: {operator: Example Operator, witness: Example Witness, approver: Example Approver}
clusters:
  central: {provider: local, members: 3}
impact: disrupt
probe: {api: true}
ledger: {api: true}
abort: downtime > 10m over 1m
setup:
- {name: Deploy the shop, apply: shop.yaml}
steady_state:
- {name: The shop is ready, namespace: drill-shop, wait: {object: deployment/web}, timeout: 3m}
steps:
- {name: Take a snapshot, snapshot: {of: etcd, name: before}, target: 15s}
- {name: Clients go on writing, wait: 2s}
- name: Kill two members
  experiment: {action: kill, members: {component: etcd, count: 2}, blastRadius: 67%, accept: [quorum]}
  during:
  - {name: The API fails, wait: 3s}
  - {name: Restore every member, restore: {snapshot: before}, event: decision, target: 1m}

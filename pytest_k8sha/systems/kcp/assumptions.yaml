system: kcp
source: https://github.com/kcp-dev/kcp
versions: [v0.32.3]
groups: [tenancy.kcp.io, apis.kcp.io]
page: tenancy-models.md
read: the Workspaces and APIBindings of one workspace
levels: [manifests, state, behaviour]
ran: v0.32.3
notes:
- >-
  A new guest is a Workspace below that of the context. Its administrator is the persona `admin`: an impersonated user,
  or a kubeconfig. That persona is bound to `cluster-admin` in the guest, and gets `system:kcp:workspace:access` in the
  parent. The model promises only `namespaces` and `lifecycle`.
- >-
  The root workspace has no namespace `kube-system`, and so no uid. Create guests below another workspace. Use `--skip`
  for the checks that are listed as inconclusive below.
assumed:
  workspace_ready:
    is: Ready
    at: config/crds/tenancy.kcp.io_workspaces.yaml
    says: "`status.phase` of a Workspace that is initialized"
  binding_ready:
    is: Bound
    at: config/crds/apis.kcp.io_apibindings.yaml
    says: "`status.phase` of an APIBinding whose resources are served"
  whole_claim:
    is: [matchAll, all]
    at: config/crds/apis.kcp.io_apibindings.yaml
    says: a permission claim that covers every object, in v1alpha2 and in v1alpha1
  access_role:
    is: system:kcp:workspace:access
    at: pkg/authorization/bootstrap/policy.go
    says: the ClusterRole without which a user is denied everything in a workspace
not_judged:
- unknown fields, APIExports, shards, and the objects inside child workspaces
- a front proxy and several shards; the experiments ran on one shard
- TEN-ACC-011, TEN-HIJ-001, TEN-HIJ-002, TEN-SEC-002, TEN-STO-001, TEN-VIS-001 and TEN-VIS-002 are inconclusive, because a workspace lacks the kinds, bindings or paths that they need

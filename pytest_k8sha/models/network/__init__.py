"""The NetworkPolicy engine, and the probes that compare its answers with what the network does.

**What a policy means.** `policy`, `admin` and `cluster_policy` parse the policies of Kubernetes. `kubernetes_steps`
defines their meaning: it compiles each rule into a *step*, which allows, denies or passes a connection if a *condition*
holds. A condition (`conditions`) is a formula over the namespace, labels and address of both ends, and the port. The
steps form tiers: admin policies, NetworkPolicies, the baseline. In each direction the first matching step decides, and
a connection needs both directions. A network plugin or a mesh (`enforcers`) compiles its own policies into the same
steps, and places them among those of Kubernetes.

**How a question is answered.** A *resolver* (`resolvers`, `pod_facts`) fills in what is known, which leaves a smaller
condition. If both ends and the port are known, only true or false is left: that is `evaluate`. To find what one tenant
reaches of another, ports are cut into ranges that all rules treat alike, and each running pod is evaluated. The tenant
can also create a pod with any labels and service account, inside or outside a mesh, and parts of a policy can be
unknown. So `reachability` solves the remaining condition (`witness`), and returns `openings`. `tenant_connections`
reads a cluster and gives the answer. Policies that no enforcer understands (`unevaluated`) make it inconclusive where
they apply. `sample_connections` chooses single connections to compare with probes, also from outside the cluster.

**What the network does.** `probing` sends packets between probe pods. The checks that compare the results with the
policies are in `checks.tenancy.network_isolation`.
"""

"""The rules that Kubernetes itself defines, each written once. Look here before you read a field of an object.

The functions are pure: they take objects or manifests, and need no cluster. Each module names its source.
``tests/integration/rules`` compares them with a real control plane. What k8sha recommends belongs in `rules`.

Start with `objects`, which has the type `Object`, and then find your question:

Any object
    `object_keys`, `owners`, `conditions`, `selectors` (`label_index` for many at once), `well_known_labels`, `names`,
    `patches`
What a pod declares
    `pod_templates`, `containers`, `image_names`, `flags`, `ports`, `storage`
What a pod requests, and whether that is allowed
    `pod_resources`, `limit_ranges`, `pod_quotas`, `quota_scopes`
Where a pod may run, and when it leaves a lost node
    `taints` (with tolerations), `node_affinity`, `node_status`. `models.scheduler` combines these
The pods of a workload
    `pod_status`, `rollouts`, `disruption_budgets`, `autoscalers`
Why a pod is down
    `pod_diagnosis`, `events`
What a Service, a claim or an Ingress uses
    `endpoints`, `ports`, `default_classes`
Whether a component of the control plane is alive
    `health_checks`, `leases`
The formats of values
    `quantity`, `timestamps`, `go_durations`, `versions`, `yaml_scalars`
"""

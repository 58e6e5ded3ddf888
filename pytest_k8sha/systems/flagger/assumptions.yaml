system: Flagger
source: https://docs.flagger.app/
versions: []
groups: [flagger.app]
page: availability.md
read: the names and owners of workloads
assumed:
  primary:
    is: "-primary"
    at: https://github.com/fluxcd/flagger/blob/04f5c68a83bb0c2f5651af501c18e1e546f410de/pkg/canary/deployment_controller.go
    says: the name suffix of the copy that Flagger makes of a target Deployment, in the same namespace
  owner:
    is: Canary
    text: CanaryKind
    at: https://github.com/fluxcd/flagger/blob/04f5c68a83bb0c2f5651af501c18e1e546f410de/pkg/canary/deployment_controller.go
    says: the kind that owns the copy; each promotion overwrites the copy's pod template with that of the target
  target:
    is: targetRef
    at: https://github.com/fluxcd/flagger/blob/061c17971e78c4d77a8f70fe792f7231e301a2e8/docs/gitbook/usage/how-it-works.md
    says: names the target; between releases, a target Deployment has no replicas and the copy receives all traffic
  references:
    is: [targetRef, autoscalerRef, ingressRef, templateRef, providerRef]
    at: https://github.com/fluxcd/flagger/blob/15bd6ad555e6c935da55f0ab95977be74c149bd6/pkg/apis/flagger/v1beta1/canary.go
    says: the references of a Canary; only the last two can name another namespace
not_judged:
- the status, analysis and traffic routing of a Canary
- differences between releases; the sources were read at the linked commits, not at release tags

system: external-dns
source: https://github.com/kubernetes-sigs/external-dns
versions: [v0.21.0, v0.22.0]
groups: [externaldns.k8s.io]
page: network-infrastructure.md
read: the flags of its Deployment, DNSEndpoints, and its annotations on Services, Ingresses and their KubeFed overrides
levels: [manifests, state]
ran: a modified build of v0.22.0, with a simulated Route 53
lint:
  LNT-061: mistakes in records, such as a routing policy without a set identifier, or a primary without a health check
assumed:
  prefix:
    is: external-dns.kubernetes.io/
    at: source/annotations/annotations.go
    since: v0.22.0
    says: the default prefix of annotations; earlier versions read only `external-dns.alpha.kubernetes.io/`
  owner:
    is: txt-owner-id
    at: pkg/apis/externaldns/types.go
    says: a controller changes and deletes the records that have its owner id, which is `default` by default
  routing:
    is: [aws/weight, aws/region, aws/failover, aws/multi-value-answer, aws/health-check-id]
    at: provider/aws/aws.go
    says: the routing policies and the health check of a Route 53 record
not_judged:
- which routing policies Route 53 rejects, and its health checks, are taken from its documentation
- the records at the provider; FLT-DNS-001 resolves the names that you declare
- the routing policies of other providers than Route 53
- other sources, such as Gateway API routes, and Services that Karmada or another engine than KubeFed copies

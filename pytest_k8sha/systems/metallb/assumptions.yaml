system: MetalLB
source: https://github.com/metallb/metallb
versions: [v0.16.1]
groups: [metallb.io]
page: network-infrastructure.md
read: IPAddressPools, the advertisements that select them, the addresses that Services request, and the status of its speakers and its configuration
levels: [manifests, state]
ran: v0.16.1
lint:
  LNT-055: pools that are invalid or overlap
  LNT-062: a pool that no advertisement selects, and a requested address that is in no pool
assumed:
  prefixes:
    is: [metallb.io, metallb.universe.tf]
    at: controller/service.go
    says: the prefixes of the annotations `loadBalancerIPs` and `address-pool`
  overlap:
    is: overlaps with already defined CIDR
    at: internal/config/config.go
    says: a configuration with overlapping pools is rejected
  selection:
    is: [ipAddressPools, ipAddressPoolSelectors]
    at: api/v1beta1/l2advertisement_types.go
    says: an advertisement without either selects all pools
  timers:
    is: [keepaliveTime, holdTime]
    at: https://github.com/metallb/metallb/blob/7938d3f89b8bd808dae2e42d97d6ae7e18e9ed54/internal/config/config.go
    says: the configuration is rejected if the first exceeds the second
  announcements:
    is: [ServiceBGPStatus, serviceName, serviceNamespace]
    at: api/v1beta1/servicebgpstatus_types.go
    says: a speaker creates one, or a ServiceL2Status, for each Service that it announces
not_judged:
- BGP sessions, and whether an announcement moves when its node is lost; the check was compared with ARP replies
- pools that are reserved for some namespaces or Services

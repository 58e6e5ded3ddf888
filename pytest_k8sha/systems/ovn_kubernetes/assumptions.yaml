system: OVN-Kubernetes
source: https://docs.redhat.com/en/documentation/red_hat_openshift/4.21/plan-nw_udn_overview
versions: []
groups:
- k8s.ovn.org
- k8s.v1.cni.cncf.io
page: network-isolation.md
read: the names of user-defined networks and egress firewalls
assumed:
  secondary_networks:
    is: k8s.v1.cni.cncf.io/networks
    at: https://docs.redhat.com/en/documentation/openshift_container_platform/4.21/networking-configuring_pods_secondary_network
    says: the annotation that attaches a pod to a secondary network, to which NetworkPolicies do not apply
  networks:
    is:
    - UserDefinedNetwork
    - ClusterUserDefinedNetwork
    says: these networks are isolated from each other by default
  firewall:
    is: EgressFirewall
    at: https://github.com/ovn-org/ovn-kubernetes/blob/185c3afd4805e811035a818cd9ad9a56aa67b7ab/dist/templates/k8s.ovn.org_egressfirewalls.yaml.j2
    says: filters traffic from the pods of its namespace to addresses outside the cluster
not_judged:
- which namespaces share a network
- the rules of egress firewalls

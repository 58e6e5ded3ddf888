system: Amazon EKS
source: https://docs.aws.amazon.com/eks/latest/userguide/disaster-recovery-resiliency.html
versions: []
groups: [amazonaws.com]
page: control-plane.md
read: the version of the API server, the labels of nodes, and the settings of the VPC CNI
assumed:
  api_servers:
    is: "2"
    says: the fewest API servers of a cluster; etcd has three members of its own
  node_group:
    is: eks.amazonaws.com/nodegroup
    at: https://github.com/kubernetes/autoscaler/blob/cluster-autoscaler-1.36.1/cluster-autoscaler/cloudprovider/clusterapi/README.md
    says: the label of the nodes of a managed node group
  version:
    is: "-eks-"
    at: https://github.com/aquasecurity/kube-bench/blob/main/cmd/util_test.go
    says: is in the version of the API server; that of EKS Distro has it too, and control-plane nodes
  security_groups:
    is: SecurityGroupPolicy
    at: https://github.com/aws/amazon-vpc-resource-controller-k8s/blob/081e210b39c7045cdcc2100d59c3b2b18c4920a5/config/crd/bases/vpcresources.k8s.aws_securitygrouppolicies.yaml
    says: a namespaced kind that applies EC2 security groups to pods
  prefix_delegation:
    is: ENABLE_PREFIX_DELEGATION
    at: https://github.com/aws/amazon-vpc-cni-k8s/blob/master/README.md
    says: without this setting of the DaemonSet aws-node, the instance type limits the addresses for the pods of a node
  address_metrics:
    is: [awscni_ip_max, awscni_aws_api_error_count]
    at: https://github.com/aws/amazon-vpc-cni-k8s/blob/01428651ab733afa9225f3f46d47d7760b742e78/utils/prometheusmetrics/prometheusmetrics.go
    says: the most addresses of a node, and the failed requests to EC2 by their error code
  default_binding:
    is: "eks:podsecuritypolicy:authenticated"
    at: https://github.com/awsdocs/amazon-eks-user-guide/blob/13d120e4cc334a2fe633bc620a0938d45c302c33/doc_source/pod-security-policy.md
    says: lets every authenticated user use a PodSecurityPolicy, a kind that Kubernetes 1.25 removed
  add_ons:
    is: "manager: eks"
    at: https://docs.aws.amazon.com/eks/latest/userguide/kubernetes-field-management.html
    says: applies the fields of a managed add-on, which an update of the add-on may overwrite
not_judged:
- etcd, the scheduler's flags, and the encryption of Secrets
- rights that IAM gives; the API server's list of rules is incomplete, and each verb is asked for

system: Kube-OVN
source: https://raw.githubusercontent.com/kubeovn/docs/0359bda348ed66608dd5953a0deaa8011d5ff2d4/docs/guide/subnet.en.md
versions: []
groups:
- kubeovn.io
page: network-isolation.md
read: the names of security groups, and of subnets that filter traffic
assumed:
  filtering:
    is:
    - private
    - acls
    says: the fields by which a Subnet isolates its pods
  vpc:
    is: vpc
    at: https://github.com/kubeovn/docs/blob/05d347307af94767c3a2d2e27600990a3123804b/docs/vpc/vpc.en.md
    says: the field that puts a Subnet into a VPC; pods of different VPCs cannot reach each other
not_judged:
- ACLs, and which pods a subnet or security group has

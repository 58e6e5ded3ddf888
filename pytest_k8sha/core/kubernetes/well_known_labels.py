"""The keys of the labels that Kubernetes and kubeadm set.

Source: ``well_known_labels.go`` in k8s.io/api.
"""

# Nodes
HOSTNAME = "kubernetes.io/hostname"
"""Its value can differ from the name of the node."""

ZONE = "topology.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"
OPERATING_SYSTEM = "kubernetes.io/os"
ARCHITECTURE = "kubernetes.io/arch"
INSTANCE_TYPE = "node.kubernetes.io/instance-type"
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"

# Deprecated, but still on older nodes and volumes
BETA_ZONE = "failure-domain.beta.kubernetes.io/zone"
BETA_REGION = "failure-domain.beta.kubernetes.io/region"
MASTER = "node-role.kubernetes.io/master"

# Namespaces
NAMESPACE_NAME = "kubernetes.io/metadata.name"

# EndpointSlices
SERVICE_NAME = "kubernetes.io/service-name"

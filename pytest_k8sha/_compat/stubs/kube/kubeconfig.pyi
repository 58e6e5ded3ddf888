from pytest_k8sha.clusters.kube.kubeconfig import *

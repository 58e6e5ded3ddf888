from pytest_k8sha.clusters.kube.manifests import *

from pytest_k8sha.clusters.kube.quantity import *

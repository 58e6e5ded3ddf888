from pytest_k8sha.clusters.kube.client import *

from pytest_k8sha.clusters.kube.watch import *

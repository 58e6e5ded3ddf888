from pytest_k8sha.core.kubernetes.quantity import *

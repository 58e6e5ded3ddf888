from pytest_k8sha.faults.chaos.spec import *

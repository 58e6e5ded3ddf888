from pytest_k8sha.faults.chaos.engines import *

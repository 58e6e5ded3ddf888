from pytest_k8sha.faults.probes.stores import *

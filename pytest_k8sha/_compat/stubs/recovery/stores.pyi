from pytest_k8sha.faults.probes.data_loss.stores import *

from pytest_k8sha.faults.probes.data_loss.writer import *

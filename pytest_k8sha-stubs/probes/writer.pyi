from pytest_k8sha.faults.probes.writer import *

from pytest_k8sha.faults.probes.interval import *

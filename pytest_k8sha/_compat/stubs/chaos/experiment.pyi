from pytest_k8sha.faults.chaos.experiment import *

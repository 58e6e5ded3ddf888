from pytest_k8sha.faults.chaos.spec import *
from pytest_k8sha.faults.chaos.spec import experiment_spec

order = experiment_spec

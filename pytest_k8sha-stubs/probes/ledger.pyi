from pytest_k8sha.faults.probes.ledger import *

from pytest_k8sha.faults.probes.data_loss.ledger import *

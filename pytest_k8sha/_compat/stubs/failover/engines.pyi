from pytest_k8sha.disaster_recovery.multicluster.engines import *

from pytest_k8sha.suites.availability.stateful.storage import *

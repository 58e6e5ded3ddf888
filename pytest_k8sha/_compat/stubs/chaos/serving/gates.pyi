from pytest_k8sha.suites.availability.networking.ingress_controllers import *

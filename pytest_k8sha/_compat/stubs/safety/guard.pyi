from pytest_k8sha.core.safety.guard import *

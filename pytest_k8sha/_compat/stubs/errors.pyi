from pytest_k8sha.core.errors import *

from pytest_k8sha.core.model import *

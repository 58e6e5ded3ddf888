from pytest_k8sha.systems.chaos_mesh.build import *

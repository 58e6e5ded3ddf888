from pytest_k8sha.suites.availability.stateful.storage import *
from pytest_k8sha.suites.availability.stateful.storage import StorageHealthRule

Storage = StorageHealthRule

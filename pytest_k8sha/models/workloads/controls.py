"""The compliance controls that several workload checks provide evidence for."""

REDUNDANCY = [
    "SOC2:A1.2",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-2",
    "NIST-800-53r5:SI-13",
    "DORA:7",
    "DORA:11",
]
CAPACITY = ["SOC2:A1.1", "ISO-27001:A.8.6", "NIST-800-53r5:SC-5", "NIST-800-53r5:SC-6", "DORA:7"]

"""The sets of compliance controls that several availability checks provide evidence for."""

REDUNDANCY = (
    "SOC2:A1.2",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-2",
    "NIST-800-53r5:SI-13",
    "DORA:7",
    "DORA:11",
)
RECOVERY = (
    "SOC2:A1.2",
    "SOC2:A1.3",
    "ISO-27001:A.8.14",
    "ISO-27001:A.5.30",
    "NIST-800-53r5:CP-4",
    "DORA:11",
)
CAPACITY = ("SOC2:A1.1", "ISO-27001:A.8.6", "NIST-800-53r5:SC-5", "DORA:7")
STEADY_STATE = ("SOC2:A1.1", "ISO-27001:A.8.6", "NIST-800-53r5:CP-10")

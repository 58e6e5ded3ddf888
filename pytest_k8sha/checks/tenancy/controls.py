"""The compliance controls that several tenancy checks provide evidence for."""

ACCESS_CONTROL = (
    "NIST-800-53r5:AC-3",
    "NIST-800-53r5:AC-6",
    "SOC2:CC6.1",
    "ISO-27001:A.5.15",
    "PCI-4:7.2",
    "CIS-K8s:5.1",
)
ADMISSION_POLICY = (
    "NIST-800-53r5:CM-6",
    "NIST-800-53r5:CM-7",
    "SOC2:CC6.8",
    "ISO-27001:A.8.9",
    "PCI-4:2.2",
    "CIS-K8s:5.5",
)
CAPACITY = ("NIST-800-53r5:SC-5", "NIST-800-53r5:SC-6", "SOC2:A1.1", "ISO-27001:A.8.6", "DORA:7")
INFORMATION_DISCLOSURE = ("NIST-800-53r5:AC-3", "SOC2:CC6.1", "ISO-27001:A.8.3", "CIS-K8s:5.1")

LEAST_PRIVILEGE = (
    "NIST-800-53r5:AC-6",
    "SOC2:CC6.3",
    "ISO-27001:A.8.2",
    "PCI-4:7.2",
    "CIS-K8s:5.1",
)
NAMESPACE_INTEGRITY = (
    "NIST-800-53r5:AC-3",
    "NIST-800-53r5:CM-6",
    "SOC2:CC6.1",
    "ISO-27001:A.8.9",
    "PCI-4:2.2",
    "CIS-K8s:5.1",
)
NETWORK_SEGMENTATION = (
    "NIST-800-53r5:AC-4",
    "NIST-800-53r5:SC-7",
    "SOC2:CC6.6",
    "ISO-27001:A.8.22",
    "PCI-4:1",
    "CIS-K8s:5.3",
)
POD_SECURITY = (
    "NIST-800-53r5:CM-7",
    "NIST-800-53r5:SC-39",
    "SOC2:CC6.8",
    "ISO-27001:A.8.9",
    "PCI-4:2.2",
    "CIS-K8s:5.2",
)
STORAGE_ACCESS = (
    "NIST-800-53r5:AC-3",
    "NIST-800-53r5:AC-4",
    "SOC2:CC6.1",
    "ISO-27001:A.8.3",
    "PCI-4:7.2",
    "CIS-K8s:5.1",
)
TRAFFIC_INTEGRITY = (
    "NIST-800-53r5:AC-4",
    "NIST-800-53r5:SC-7",
    "SOC2:CC6.6",
    "ISO-27001:A.8.22",
    "PCI-4:A1.1",
    "CIS-K8s:5.3",
)

"""Probes that measure a running cluster or service: availability, data loss, and the state of the control plane."""

apiVersion: v2
name: k8sha
description: Judges a cluster read-only every night, and notifies when something is new
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.29.0-0"

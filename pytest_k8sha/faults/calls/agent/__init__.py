"""The proxy that runs on a node, in a privileged pod. It uses only the standard library, and is mounted as source."""

- id: k8sha-lint
  name: k8sha lint
  description: Fails if a Kubernetes manifest, kustomization or Helm chart is broken.
  language: python
  entry: k8sha lint --fail-on broken
  args: [.]
  # A change can break an object in another file, and pre-commit does not pass deleted files.
  pass_filenames: false
  always_run: true

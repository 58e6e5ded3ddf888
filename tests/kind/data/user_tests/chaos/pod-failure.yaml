# As in a runbook: the object and its targets are in namespaces that the test does not use.
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: fail-all-pods, namespace: chaos-mesh}
spec:
  action: pod-failure
  mode: all
  selector: {namespaces: [default], labelSelectors: {app: guestbook}}
  duration: 4s

apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: kill-one-pod}
spec:
  action: pod-kill
  mode: one
  selector: {labelSelectors: {app: guestbook}}

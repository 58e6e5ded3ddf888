# Each side is one pod of the same three.
apiVersion: chaos-mesh.org/v1alpha1
kind: NetworkChaos
metadata: {name: x, namespace: shop}
spec:
  action: partition
  mode: one
  selector: {namespaces: [shop], labelSelectors: {app: db}}
  target:
    mode: fixed
    value: "1"
    selector: {namespaces: [shop], labelSelectors: {app: db}}  # CHL-415
  duration: 30s

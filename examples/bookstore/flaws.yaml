apiVersion: v1
kind: ConfigMap
metadata: {name: flaws}
data: {FLAWS: "yes"}

apiVersion: apps/v1
kind: Deployment
metadata: {name: orders}
spec:
  selector: {matchLabels: {app: orders}}
  template:
    metadata: {labels: {app: orders}}
    spec:
      containers:
        - name: orders
          image: bookstore:dev
          command: [python3, -u, /orders.py, orders]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          envFrom: [{configMapRef: {name: flaws, optional: true}}]
          env:
            - {name: PAYMENTS_URL, value: "http://payments"}
            - {name: SHIPPING_URL, value: "http://shipping"}
---
apiVersion: v1
kind: Service
metadata: {name: orders}
spec:
  selector: {app: orders}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: payments}
spec:
  selector: {matchLabels: {app: payments}}
  template:
    metadata: {labels: {app: payments}}
    spec:
      containers:
        - name: payments
          image: bookstore:dev
          command: [python3, -u, /orders.py, payments]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: payments}
spec:
  selector: {app: payments}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: shipping}
spec:
  selector: {matchLabels: {app: shipping}}
  template:
    metadata: {labels: {app: shipping}}
    spec:
      containers:
        - name: shipping
          image: bookstore:dev
          command: [python3, -u, /orders.py, shipping]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: shipping}
spec:
  selector: {app: shipping}
  ports: [{port: 80, targetPort: 8080}]

apiVersion: apps/v1
kind: Deployment
metadata: {name: frontend}
spec:
  selector: {matchLabels: {app: frontend}}
  template:
    metadata: {labels: {app: frontend}}
    spec:
      containers:
        - name: frontend
          image: bookstore:dev
          args: [frontend]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          envFrom: [{configMapRef: {name: flaws, optional: true}}]
          env:
            - {name: CATALOG_URL, value: "http://catalog"}
            - {name: RECOMMENDATIONS_URL, value: "http://recommendations"}
            - {name: BESTSELLERS_URL, value: "http://bestsellers"}
---
apiVersion: v1
kind: Service
metadata: {name: frontend}
spec:
  selector: {app: frontend}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: catalog}
spec:
  selector: {matchLabels: {app: catalog}}
  template:
    metadata: {labels: {app: catalog}}
    spec:
      containers:
        - name: catalog
          image: bookstore:dev
          args: [catalog]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          envFrom: [{configMapRef: {name: flaws, optional: true}}]
          env:
            - {name: PRICES_URL, value: "http://prices"}
            - {name: STOCK_ADDRESS, value: "stock:7000"}
---
apiVersion: v1
kind: Service
metadata: {name: catalog}
spec:
  selector: {app: catalog}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: prices}
spec:
  selector: {matchLabels: {app: prices}}
  template:
    metadata: {labels: {app: prices}}
    spec:
      containers:
        - name: prices
          image: bookstore:dev
          args: [prices]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: prices}
spec:
  selector: {app: prices}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: stock}
spec:
  selector: {matchLabels: {app: stock}}
  template:
    metadata: {labels: {app: stock}}
    spec:
      containers:
        - name: stock
          image: bookstore:dev
          args: [stock]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: stock}
spec:
  selector: {app: stock}
  ports: [{port: 7000, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: recommendations}
spec:
  selector: {matchLabels: {app: recommendations}}
  template:
    metadata: {labels: {app: recommendations}}
    spec:
      containers:
        - name: recommendations
          image: bookstore:dev
          args: [recommendations]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: recommendations}
spec:
  selector: {app: recommendations}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: bestsellers}
spec:
  selector: {matchLabels: {app: bestsellers}}
  template:
    metadata: {labels: {app: bestsellers}}
    spec:
      containers:
        - name: bestsellers
          image: bookstore:dev
          args: [bestsellers]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
---
apiVersion: v1
kind: Service
metadata: {name: bestsellers}
spec:
  selector: {app: bestsellers}
  ports: [{port: 80, targetPort: 8080}]

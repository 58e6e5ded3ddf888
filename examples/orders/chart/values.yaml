image: postgres:17
runAsUser: 999
storage: 1Gi
password: ""

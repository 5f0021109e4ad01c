# Replicas share the claim of the uploads, so on several nodes they need the access mode ReadWriteMany.
replicaCount: 1
updateStrategy: {type: Recreate}
image:
  repository: registry.example/wordpress
  tag: "6.1"
  pullPolicy: IfNotPresent
runAsUser: 33
podAnnotations: {}
affinity: {}
resources:
  requests: {cpu: 50m, memory: 96Mi}

# Only the first start reads these. The administrator's name is `admin`, and an empty password is generated.
wordpress:
  title: A blog
  email: admin@example.com
  password: ""

service:
  type: LoadBalancer
  port: 80

persistence:
  size: 1Gi
  accessMode: ReadWriteOnce
  # Empty for the cluster's default.
  storageClass: ""

cron:
  enabled: true
  schedule: "*/5 * * * *"

mariadb:
  image:
    repository: registry.example/mariadb
    tag: "10.11"
    pullPolicy: IfNotPresent
  runAsUser: 999
  affinity: {}
  # The database keeps the values of its first start. An empty password is generated.
  auth:
    database: wordpress
    username: wordpress
    password: ""
    rootPassword: ""
  # Flags of mariadbd, such as --innodb-buffer-pool-size=1G. They override the ConfigMap.
  extraFlags: []
  persistence:
    size: 1Gi
    accessMode: ReadWriteOnce
    storageClass: ""
  resources:
    requests: {cpu: 50m, memory: 128Mi}

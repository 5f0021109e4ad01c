# The chart values of docs/getting-started/kind.md, for each cluster. All kind clusters share one Docker network.
peer:
  service: {type: NodePort, nodePort: 30443}
gateway:
  enabled: true # carries the copies of volumes
  replicas: 1
  service: {type: NodePort, nodePort: 30445}
rbac:
  sources: true # lets Hanse protect running applications that have volumes

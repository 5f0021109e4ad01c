# The chart values of docs/getting-started/protect-a-release.md, for each cluster.
peer:
  service: {type: LoadBalancer} # the other members call it at port 7443
gateway:
  enabled: true # carries the copies of volumes, and connections to Services in other members
rbac:
  sources: true # lets Hanse protect running applications that have volumes

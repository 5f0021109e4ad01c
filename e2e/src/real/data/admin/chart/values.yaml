version: 1
replicas: 1
# Deployment or StatefulSet.
kind: Deployment
# The size of each claim in MiB. With 0, the application has no volume.
size: 0
whenScaled: Retain
whenDeleted: Retain
cronJob: false
hook: false
# Allows no eviction.
budget: false
# A controller makes the Secret `token` from an EncryptedSecret.
madeSecret: false
# The pods cannot resolve the cluster's Services.
nodeResolver: false
# The namespace has a quota on limits, and a LimitRange with bounds.
limits: false

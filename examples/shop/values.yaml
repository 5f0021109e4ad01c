# Chart values for each cluster, in addition to the member's name, owner and address.
dns:
  # Only workloads of the owner `amber` get names in this zone.
  zones: [apps.example.com=amber]
# The consent of each other owner to host the shop and the copies of its data.
hostingPolicy:
  grants:
    - owner: amber
      namespaces: [shop]
      preset: Application
      kinds: [{group: postgresql.cnpg.io, kind: Cluster}]
      gateway: true
gateway:
  enabled: true

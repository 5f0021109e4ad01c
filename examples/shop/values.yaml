# Chart values for each cluster, in addition to the member's name, owner and address.
dns:
  # Only workloads of the owner `amber` get names in this zone.
  zones: [apps.example.com=amber]
gateway:
  enabled: true
rbac:
  extraKinds:
    - {apiGroups: [postgresql.cnpg.io], resources: [clusters]}

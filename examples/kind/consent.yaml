# Further chart values for bergen: its owner lets amber run the namespace shop there. The owner of riga grants nothing, so riga only votes.
hostingPolicy:
  grants:
    - owner: amber
      namespaces: [shop]
      keepNamespaces: [shop]
      preset: Application
      gateway: true

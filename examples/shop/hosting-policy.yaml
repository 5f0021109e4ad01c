# The consent of another owner to host the shop and the copies of its data.
apiVersion: hanse.dev/v1alpha1
kind: HostingPolicy
metadata:
  name: shop
spec:
  grants:
    - name: amber-shop
      owner: amber
      namespaces: [shop]
      gateway: true
      kinds:
        - {group: apps, kind: Deployment}
        - {group: apps, kind: StatefulSet}
        - {group: postgresql.cnpg.io, kind: Cluster}
        - {kind: ConfigMap}
        - {kind: PersistentVolumeClaim}
        - {kind: Secret}
        - {kind: Service}

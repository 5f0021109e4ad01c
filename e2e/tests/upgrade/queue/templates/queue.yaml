# Each of the two pods has a set of volumes of its own.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  replicas: 2
  serviceName: queue
  selector:
    matchLabels: {app: queue}
  template:
    metadata:
      labels: {app: queue}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: queue
          image: registry.example/pod:1
          volumeMounts: [{name: letters, mountPath: /letters}]
  volumeClaimTemplates:
    - metadata: {name: letters}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 500Mi}}

# Two Redis servers that clients call by their pod names.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: shards, namespace: shop}
spec:
  placement: {require: {matchLabels: {hanse.dev/member: riga}}}
  manifests:
    - {apiVersion: v1, kind: Service, metadata: {name: shards}, spec: {clusterIP: None, selector: {app: shard}, ports: [{port: 1, targetPort: redis}]}}
    - apiVersion: apps/v1
      kind: StatefulSet
      metadata: {name: shard}
      spec:
        replicas: 2
        serviceName: shards
        podManagementPolicy: Parallel
        selector: {matchLabels: {app: shard}}
        template:
          metadata: {labels: {app: shard}}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: redis
                image: registry.example/redis:1
                args: [--save, "", --protected-mode, "no"]
                ports: [{name: redis, containerPort: 6379}]
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

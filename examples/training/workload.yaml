# A training that waits for a free GPU in any member, and resumes from its checkpoint in another member. See README.md.
apiVersion: v1
kind: Namespace
metadata:
  name: lab
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: tune
  namespace: lab
spec:
  placement: {mode: Single}
  failover: {standby: 2, fencing: Sidecar, hardStop: true}
  data: {driver: Volumes, interval: 1m, maxLoss: 1h, rejoin: Automatic}
  volumes: {onDelete: Retain}
  manifests:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: tune}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
    - apiVersion: jobset.x-k8s.io/v1alpha2
      kind: JobSet
      metadata: {name: tune}
      spec:
        failurePolicy: {maxRestarts: 6}
        replicatedJobs:
          - name: trainer
            template:
              spec:
                backoffLimit: 0
                template:
                  spec:
                    restartPolicy: Never
                    securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000, seccompProfile: {type: RuntimeDefault}}
                    tolerations: [{key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}]
                    containers:
                      - name: train
                        image: registry.example/trainer:1
                        args: [/state, "1200"]
                        resources:
                          limits: {nvidia.com/gpu: 1}
                        securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
                        volumeMounts: [{name: state, mountPath: /state}]
                    volumes: [{name: state, persistentVolumeClaim: {claimName: tune}}]

# The controllers of JobSet and Kueue, from programs and certificates of the node, which the story fills in.
apiVersion: v1
kind: ServiceAccount
metadata: {name: job-controllers, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: job-controllers}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}
subjects: [{kind: ServiceAccount, name: job-controllers, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: job-controllers, namespace: kube-system}
data:
  jobset: |
    apiVersion: config.jobset.x-k8s.io/v1alpha1
    kind: Configuration
    health: {healthProbeBindAddress: ":8081"}
    metrics: {bindAddress: "0"}
    webhook: {port: 9443, certDir: /etc/kueue/metrics/certs}
    leaderElection: {leaderElect: false}
    internalCertManagement: {enable: false}
  kueue: |
    apiVersion: config.kueue.x-k8s.io/v1beta2
    kind: Configuration
    health: {healthProbeBindAddress: ":8082"}
    metrics: {bindAddress: "0"}
    webhook: {port: 9444, certDir: /etc/kueue/metrics/certs}
    leaderElection: {leaderElect: false}
    internalCertManagement: {enable: false}
    featureGates: {VisibilityOnDemand: false}
    integrations: {frameworks: [batch/job, jobset.x-k8s.io/jobset]}
---
apiVersion: v1
kind: Pod
metadata: {name: job-controllers, namespace: kube-system}
spec:
  hostNetwork: true
  serviceAccountName: job-controllers
  containers:
    - name: jobset
      image: registry.example/pod:1
      command: [/programs/jobset/controller, --config=/config/jobset]
      readinessProbe: {httpGet: {port: 8081, path: /readyz}, periodSeconds: 2, timeoutSeconds: 5}
      volumeMounts: &mounts
        - {name: programs, mountPath: /programs}
        - {name: config, mountPath: /config}
        # Kueue reads this path even without metrics.
        - {name: pki, subPath: server.crt, mountPath: /etc/kueue/metrics/certs/tls.crt}
        - {name: pki, subPath: server.key, mountPath: /etc/kueue/metrics/certs/tls.key}
    - name: kueue
      image: registry.example/pod:1
      command: [/programs/kueue/controller, --config=/config/kueue]
      readinessProbe: {httpGet: {port: 8082, path: /readyz}, periodSeconds: 2, timeoutSeconds: 5}
      volumeMounts: *mounts
  volumes:
    - {name: programs, hostPath: {path: PROGRAMS}}
    - {name: pki, hostPath: {path: PKI}}
    - {name: config, configMap: {name: job-controllers}}

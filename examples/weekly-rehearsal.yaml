# Rehearses the failover of examples/blog each week. Push the plugin's image to your registry, and create the ConfigMap:
#
#   kubectl -n shop create configmap blog-check --from-file=examples/blog-check.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: rehearsal, namespace: shop}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rehearsal, namespace: shop}
rules:
  - {apiGroups: [hanse.dev], resources: [federatedworkloads], verbs: [get, list, watch, patch]}
  - {apiGroups: [hanse.dev], resources: [sessions], verbs: [create, list, watch, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rehearsal, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rehearsal}
subjects: [{kind: ServiceAccount, name: rehearsal, namespace: shop}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: rehearsal, namespace: shop}
spec:
  schedule: "0 3 * * 1"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        spec:
          serviceAccountName: rehearsal
          restartPolicy: Never
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: rehearsal
              image: registry.example/kubectl-hanse:0.3.0
              args: [drill, shop/blog, --rehearse, --check=/check/blog-check.yaml]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              volumeMounts: [{name: check, mountPath: /check}]
          volumes: [{name: check, configMap: {name: blog-check}}]

# A usual web application. Its page is the pod's name, a value of the ConfigMap and a value of the Secret.
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata: {name: web, namespace: default}
spec:
  placement: {mode: Divided, replicas: 3}
  manifests:
    - {apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}
    - {apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {greeting: open}}
    - {apiVersion: v1, kind: Secret, metadata: {name: web}, stringData: {password: sesame}}
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: web}
      spec:
        selector: {matchLabels: {app: web}}
        template:
          metadata: {labels: {app: web}}
          spec:
            serviceAccountName: web
            securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: registry.example/pod:1
                args: [serve, /config/greeting, /secret/password]
                readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
                volumeMounts: [{name: config, mountPath: /config}, {name: secret, mountPath: /secret}]
            volumes: [{name: config, configMap: {name: web}}, {name: secret, secret: {secretName: web}}]
    - apiVersion: v1
      kind: Service
      metadata: {name: web}
      spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080, nodePort: 30080}]}
    - apiVersion: policy/v1
      kind: PodDisruptionBudget
      metadata: {name: web}
      spec: {maxUnavailable: 1, selector: {matchLabels: {app: web}}}

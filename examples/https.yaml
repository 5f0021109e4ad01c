# A host name with a certificate in each host. docs/guides/https.md sets up cert-manager and the Secret `portal-acme`.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
---
apiVersion: hanse.dev/v1alpha1
kind: FederatedWorkload
metadata:
  name: portal
  namespace: shop
spec:
  placement: {mode: Duplicated, replicas: 1}
  references: [{kind: Secret, name: portal-acme}]
  traffic:
    - host: portal.apps.example.com
      to: {kind: Ingress, name: portal}
  manifests:
    - apiVersion: cert-manager.io/v1
      kind: Issuer
      metadata:
        name: portal
        annotations: {hanse.dev/stop: None} # it runs no pod, so a standby has it too
      spec:
        acme:
          server: https://acme-v02.api.letsencrypt.org/directory
          privateKeySecretRef: {name: portal-account}
          solvers:
            - dns01:
                acmeDNS:
                  host: http://hanse-fence.hanse-system:7444/acme-dns
                  accountSecretRef: {name: portal-acme, key: acmedns.json}
    - apiVersion: cert-manager.io/v1
      kind: Certificate
      metadata:
        name: portal
        annotations: {hanse.dev/stop: None}
      spec:
        dnsNames: [portal.apps.example.com]
        secretName: portal-tls
        issuerRef: {name: portal}
    - apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: {name: portal}
      spec:
        tls: [{hosts: [portal.apps.example.com], secretName: portal-tls}]
        rules:
          - host: portal.apps.example.com
            http:
              paths:
                - {path: /, pathType: Prefix, backend: {service: {name: portal, port: {number: 80}}}}
    - apiVersion: v1
      kind: Service
      metadata: {name: portal}
      spec:
        selector: {app: portal}
        ports: [{port: 80, targetPort: 8080}]
    - apiVersion: apps/v1
      kind: Deployment
      metadata: {name: portal}
      spec:
        selector:
          matchLabels: {app: portal}
        template:
          metadata:
            labels: {app: portal}
          spec:
            securityContext: {runAsNonRoot: true, runAsUser: 101, seccompProfile: {type: RuntimeDefault}}
            containers:
              - name: web
                image: docker.io/nginxinc/nginx-unprivileged:1.29
                readinessProbe: {httpGet: {path: /, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}
                securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

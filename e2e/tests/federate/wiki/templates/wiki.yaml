{{- $existing := lookup "v1" "Secret" .Release.Namespace "wiki-login" }}
apiVersion: v1
kind: Secret
metadata: {name: wiki-login}
data:
  password: {{ dig "data" "password" (randAlphaNum 24 | b64enc) $existing }}
{{- if .Values.volume }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: wiki}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 500Mi}}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: wiki}
spec:
  type: LoadBalancer
  selector: {app: wiki}
  ports: [{port: 80, targetPort: 8080}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: wiki}
spec:
  replicas: {{ .Values.replicas }}
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: wiki}
  template:
    metadata:
      labels: {app: wiki}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: wiki
          image: registry.example/pod:1
          args: [files, /pages]
          env:
            - name: TITLE
              value: {{ .Values.title | quote }}
            - name: IS_INIT
              value: {{ eq .Values.title "init" | quote }}
          envFrom: [{secretRef: {name: wiki-login}}, {secretRef: {name: mail}}]
          readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 1}
          {{- if .Values.volume }}
          volumeMounts: [{name: pages, mountPath: /pages}]
      volumes: [{name: pages, persistentVolumeClaim: {claimName: wiki}}]
          {{- end }}
{{- if .Values.front }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: front}
spec:
  replicas: 2
  selector:
    matchLabels: {app: front}
  template:
    metadata:
      labels: {app: front}
    spec:
      terminationGracePeriodSeconds: 2
      containers:
        - name: front
          image: registry.example/pod:1
          args: [pause]
          envFrom: [{secretRef: {name: wiki-login}}]
{{- end }}

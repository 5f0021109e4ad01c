apiVersion: v1
kind: Service
metadata:
  name: {{ include "blog.name" . }}-wordpress
  labels: {{- include "blog.labels" (list . "wordpress") | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "blog.selectorLabels" (list . "wordpress") | nindent 4 }}
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "blog.name" . }}-wordpress
  labels: {{- include "blog.labels" (list . "wordpress") | nindent 4 }}
spec: {{- include "blog.claim" .Values | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "blog.name" . }}-wordpress
  labels: {{- include "blog.labels" (list . "wordpress") | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  strategy: {{ toJson .Values.updateStrategy }}
  selector:
    matchLabels: {{- include "blog.selectorLabels" (list . "wordpress") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "blog.labels" (list . "wordpress") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "blog.pod" .Values | nindent 6 }}
      containers:
        - name: wordpress
          {{- include "blog.container" .Values | nindent 10 }}
          env:
            - name: WORDPRESS_DB_HOST
              value: {{ include "blog.name" . }}-mariadb
            - name: WORDPRESS_DB_NAME
              value: {{ quote .Values.mariadb.auth.database }}
            - name: WORDPRESS_DB_USER
              value: {{ quote .Values.mariadb.auth.username }}
            - name: WORDPRESS_DB_PASSWORD
              {{- include "blog.password" (list . "mariadb-password") | nindent 14 }}
            - name: WORDPRESS_TITLE
              value: {{ quote .Values.wordpress.title }}
            - name: WORDPRESS_EMAIL
              value: {{ quote .Values.wordpress.email }}
            - name: WORDPRESS_PASSWORD
              {{- include "blog.password" (list . "wordpress-password") | nindent 14 }}
          ports: [{name: http, containerPort: 8080}]
          startupProbe: {tcpSocket: {port: http}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 600}
          livenessProbe: {tcpSocket: {port: http}, periodSeconds: 5, timeoutSeconds: 10, failureThreshold: 6}
          readinessProbe: {httpGet: {path: /wp-login.php, port: http}, periodSeconds: 2, timeoutSeconds: 10}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: {{ include "blog.name" . }}-wordpress}}
        - {name: tmp, emptyDir: {}}

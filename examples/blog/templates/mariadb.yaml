apiVersion: v1
kind: Service
metadata:
  name: {{ include "blog.name" . }}-mariadb
  labels: {{- include "blog.labels" (list . "mariadb") | nindent 4 }}
spec:
  selector: {{- include "blog.selectorLabels" (list . "mariadb") | nindent 4 }}
  ports:
    - {name: mysql, port: 3306, targetPort: mysql}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "blog.name" . }}-mariadb
  labels: {{- include "blog.labels" (list . "mariadb") | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ include "blog.name" . }}-mariadb
  selector:
    matchLabels: {{- include "blog.selectorLabels" (list . "mariadb") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "blog.labels" (list . "mariadb") | nindent 8 }}
      annotations:
        checksum/configuration: {{ include (print .Template.BasePath "/configmap.yaml") . | sha256sum }}
    spec:
      {{- include "blog.pod" .Values.mariadb | nindent 6 }}
      containers:
        - name: mariadb
          {{- include "blog.container" .Values.mariadb | nindent 10 }}
          {{- with .Values.mariadb.extraFlags }}
          args: {{ toJson . }}
          {{- end }}
          env:
            - name: MARIADB_DATABASE
              value: {{ quote .Values.mariadb.auth.database }}
            - name: MARIADB_USER
              value: {{ quote .Values.mariadb.auth.username }}
            - name: MARIADB_PASSWORD
              {{- include "blog.password" (list . "mariadb-password") | nindent 14 }}
            - name: MARIADB_ROOT_PASSWORD
              {{- include "blog.password" (list . "mariadb-root-password") | nindent 14 }}
          ports: [{name: mysql, containerPort: 3306}]
          {{- $ping := list "sh" "-c" "MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -uroot -e 'DO 1'" | dict "command" | toJson }}
          startupProbe: {exec: {{ $ping }}, periodSeconds: 1, timeoutSeconds: 10, failureThreshold: 600}
          livenessProbe: {exec: {{ $ping }}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 6}
          readinessProbe: {exec: {{ $ping }}, periodSeconds: 2, timeoutSeconds: 10}
          volumeMounts:
            - {name: data, mountPath: /var/lib/mysql}
            - {name: configuration, mountPath: /etc/mysql/conf.d}
            - {name: run, mountPath: /run/mysqld}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: configuration, configMap: {name: {{ include "blog.name" . }}-mariadb}}
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: {{- include "blog.selectorLabels" (list . "mariadb") | nindent 10 }}
      spec: {{- include "blog.claim" .Values.mariadb | nindent 8 }}

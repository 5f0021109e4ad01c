apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "blog.name" . }}-schema
  labels: {{- include "blog.labels" (list . "schema") | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 4
  template:
    metadata:
      labels: {{- include "blog.labels" (list . "schema") | nindent 8 }}
    spec:
      {{- include "blog.pod" .Values.mariadb | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: schema
          {{- include "blog.container" .Values.mariadb | nindent 10 }}
          command: [mariadb]
          args:
            - --host={{ include "blog.name" . }}-mariadb
            - --user={{ .Values.mariadb.auth.username }}
            - --database={{ .Values.mariadb.auth.database }}
            - --connect-timeout=10
            - --execute
            - |
              CREATE INDEX IF NOT EXISTS modified ON wp_posts (post_modified_gmt);
              CREATE TABLE IF NOT EXISTS schema_steps (id SERIAL, revision INT NOT NULL, ran_at TIMESTAMP DEFAULT CURRENT_TIMESTAMP);
              INSERT INTO schema_steps (revision) VALUES ({{ .Release.Revision }});
          env:
            - name: MYSQL_PWD
              {{- include "blog.password" (list . "mariadb-password") | nindent 14 }}

{{- if .Values.cron.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "blog.name" . }}-cron
  labels: {{- include "blog.labels" (list . "cron") | nindent 4 }}
spec:
  schedule: {{ quote .Values.cron.schedule }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 120
      template:
        metadata:
          labels: {{- include "blog.labels" (list . "cron") | nindent 12 }}
        spec:
          {{- include "blog.pod" .Values | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: wp-cron
              {{- include "blog.container" .Values | nindent 14 }}
              # The web server runs the tasks, because they may need the uploads.
              command: [php, -r, 'exit(readfile($argv[1]) === false ? 1 : 0);']
              args: ["http://{{ include "blog.name" . }}-wordpress:{{ .Values.service.port }}/wp-cron.php"]
{{- end }}

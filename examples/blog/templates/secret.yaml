apiVersion: v1
kind: Secret
metadata:
  name: {{ include "blog.name" . }}-passwords
  labels: {{- include "blog.labels" (list . "passwords") | nindent 4 }}
data:
  {{- /* A password from the values comes first, then that of the installed release, then a new one. */}}
  {{- $installed := (lookup "v1" "Secret" .Release.Namespace (print (include "blog.name" .) "-passwords")).data | default dict }}
  {{- $auth := .Values.mariadb.auth }}
  {{- $given := dict "wordpress-password" .Values.wordpress.password "mariadb-password" $auth.password "mariadb-root-password" $auth.rootPassword }}
  {{- range $key, $password := $given }}
  {{ $key }}: {{ coalesce ($password | default "" | toString | b64enc) (get $installed $key) (randAlphaNum 24 | b64enc) | quote }}
  {{- end }}

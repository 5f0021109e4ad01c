{{- include "hanse.validate" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "hanse.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "hanse.labels" . | nindent 4 }}
spec:
  # A member has one replica of the ledger. Whatever else an operator does, standby.yaml has a second one for it.
  replicas: 1
  # An upgrade also replaces a pod that is not ready: with the default it would wait for it for ever, and the upgrade may be the repair.
  # The field is immutable, so an existing StatefulSet keeps its value.
  {{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hanse.fullname" .) }}
  podManagementPolicy: {{ dig "spec" "podManagementPolicy" "Parallel" $existing }}
  serviceName: {{ include "hanse.fullname" . }}-headless
  selector:
    matchLabels:
      {{- include "hanse.selectorLabels" . | nindent 6 }}
  template:
    {{- include "hanse.pod" (dict "root" . "standby" false) | nindent 4 }}
  # The volume holds this member's key and its replica of the ledger. Other members refuse a cluster that has lost its key. So the
  # volume is kept when the release is uninstalled.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  volumeClaimTemplates:
    - metadata:
        name: data
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}

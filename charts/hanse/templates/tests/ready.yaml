# `helm test`: the operator with the ledger is ready, and a pod reaches the operators by name, as a fence has to.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "hanse.fullname" . }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    app.kubernetes.io/name: {{ include "hanse.name" . }}-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: ready
      image: {{ include "hanse.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      args:
        - ready
        - {{ include "hanse.fullname" . }}-headless.{{ .Release.Namespace }}.svc:7444
        - {{ include "hanse.fullname" . }}-fence.{{ .Release.Namespace }}.svc:7444
      resources:
        requests: {cpu: 5m, memory: 16Mi}
        limits: {memory: 64Mi}
      securityContext:
        runAsNonRoot: true
        {{- if not (include "hanse.assignsUsers" .) }}
        runAsUser: 65532
        {{- end }}
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
data:
  enabled_plugins: "[]."
  rabbitmq.conf: |
    loopback_users = none
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-headless
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/instance: {{ .Release.Name }}}
  ports: [{name: epmd, port: 4369}, {name: amqp, port: 5672}]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector: {app.kubernetes.io/instance: {{ .Release.Name }}}
  ports: [{name: amqp, port: 5672}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
spec:
  replicas: 1
  podManagementPolicy: Parallel
  serviceName: {{ .Release.Name }}-headless
  selector:
    matchLabels: {app.kubernetes.io/instance: {{ .Release.Name }}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 300Mi}}}
  template:
    metadata:
      labels: {app.kubernetes.io/instance: {{ .Release.Name }}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, fsGroup: 1001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: rabbitmq
          image: registry.example/rabbitmq:3.10
          command: [rabbitmq-server]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: RABBITMQ_NODENAME, value: "rabbit@$(POD_NAME).{{ .Release.Name }}-headless.$(POD_NAMESPACE).svc.cluster.local"}
            - {name: RABBITMQ_USE_LONGNAME, value: "true"}
            - {name: RABBITMQ_MNESIA_BASE, value: /data/mnesia}
            - {name: RABBITMQ_LOGS, value: "-"}
            - {name: RABBITMQ_LOG_BASE, value: /tmp}
          readinessProbe: {tcpSocket: {port: 5672}, periodSeconds: 2}
          resources:
            limits: {cpu: 700m, memory: 512Mi}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: data, mountPath: /data}, {name: config, mountPath: /etc/rabbitmq}]
      volumes:
        - {name: config, configMap: {name: {{ .Release.Name }}}}

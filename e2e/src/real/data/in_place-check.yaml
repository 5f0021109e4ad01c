# Fails without the clients' rows, and in a database that takes no writes.
apiVersion: batch/v1
kind: Job
spec:
  template:
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 26, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: check
          image: registry.example/postgresql:15
          command: [psql, --host=orders-pooled, --username=app, --dbname=app, --command]
          args: ["SELECT 1 / count(*) FROM writes; INSERT INTO writes VALUES ('rehearsal')"]
          env: [{name: PGPASSWORD, valueFrom: {secretKeyRef: {name: orders-app, key: password}}}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

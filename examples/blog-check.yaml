# The check of a rehearsal of examples/blog: kubectl hanse drill shop/blog --rehearse --check blog-check.yaml
apiVersion: batch/v1
kind: Job
metadata: {name: check}
spec:
  template:
    spec:
      restartPolicy: Never
      securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: check
          image: registry.example/mariadb:10.11
          # The dump reads every row of every table, and the query fails without posts.
          command: [sh, -ec]
          args:
            - |
              mariadb-dump --host=blog-mariadb --user=wordpress wordpress >/dev/null
              [ "$(mariadb --host=blog-mariadb --user=wordpress wordpress -Ne 'SELECT COUNT(*) FROM wp_posts')" -gt 0 ]
          env:
            - {name: MYSQL_PWD, valueFrom: {secretKeyRef: {name: blog-passwords, key: mariadb-password}}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

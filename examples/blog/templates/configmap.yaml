apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "blog.name" . }}-mariadb
  labels: {{- include "blog.labels" (list . "mariadb") | nindent 4 }}
data:
  blog.cnf: |
    [mariadbd]
    skip_name_resolve
    pid_file = /run/mysqld/mariadb.pid
    character_set_server = utf8mb4
    innodb_buffer_pool_size = 32M
    innodb_log_buffer_size = 2M
    innodb_log_file_size = 16M
    aria_pagecache_buffer_size = 4M
    key_buffer_size = 1M

apiVersion: v2
name: etcd
description: Three members of etcd that know one another by their full names.
version: 1.0.0

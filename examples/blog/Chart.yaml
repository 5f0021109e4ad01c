apiVersion: v2
name: wordpress
description: WordPress with MariaDB
version: 1.0.0
appVersion: "6.1"

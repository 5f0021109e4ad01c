apiVersion: v2
name: rabbitmq
description: A broker with its namespace in its node name, and so in the name of its data directory.
version: 1.0.0

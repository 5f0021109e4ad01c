title: first
replicas: 1
volume: true

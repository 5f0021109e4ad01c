title: first
replicas: 1
volume: true
front: false

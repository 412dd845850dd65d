apiVersion: v2
name: trandb
description: A distributed, transactional key-value and SQL database
type: application
version: 0.1.4
appVersion: "0.1.4"
kubeVersion: ">=1.30.0-0"

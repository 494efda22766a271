apiVersion: v2
name: etcd
description: An etcd cluster whose members found it, rejoin it and repair themselves without start scripts
type: application
version: 1.7.0
appVersion: "3.7.5-10"

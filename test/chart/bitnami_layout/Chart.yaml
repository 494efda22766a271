apiVersion: v2
name: bitnami-layout
description: Go etcd with the names, paths, user and cluster token of Bitnami's chart, without its scripts
version: 1.0.0

apiVersion: v2
name: mainstem
description: A Mainstem cluster with a schema registry, Connect, SQL and a console
type: application
version: 0.5.0
appVersion: 0.5.0
# For `ordinals` of a StatefulSet, and the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"

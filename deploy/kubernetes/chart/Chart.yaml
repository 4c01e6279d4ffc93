apiVersion: v2
name: flott
description: A Flott cluster, for any number of jobs or for one application
version: 0.1.3
appVersion: 0.1.3
kubeVersion: ">=1.27.0-0"

apiVersion: v2
name: reparto
description: Balancers of Reparto, and workers that scale with their tasks
version: 0.14.0-dev
kubeVersion: ">=1.30.0-0"

# Turns on the stream protocol, on port 5552. Add this directory to the components of your kustomization.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: warren}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/env/-, value: {name: WARREN_STREAM_LISTEN, value: ":5552"}}
      - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {name: stream, containerPort: 5552}}
  - target: {kind: Service, name: warren}
    patch: |
      - {op: add, path: /spec/ports/-, value: {name: stream, port: 5552, targetPort: stream}}
  - target: {kind: NetworkPolicy, name: warren}
    patch: |
      - {op: test, path: /spec/ingress/1/ports/0/port, value: amqp}
      - {op: add, path: /spec/ingress/1/ports/-, value: {port: stream}}

# For clients: the REST API and the dashboard, of any coordinator.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
spec:
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: coordinator
  ports:
    - name: rest
      port: 8081
---
# Gives each coordinator a name of its own, by which workers and the others find it.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-coordinators
spec:
  clusterIP: None
  # They find each other before one of them leads.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: {{ .Release.Name }}
    app.kubernetes.io/component: coordinator
  ports:
    - name: control
      port: 6123
    - name: rest
      port: 8081

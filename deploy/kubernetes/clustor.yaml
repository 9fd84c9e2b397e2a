# Three nodes of clustor. docs/guide/deploy.md says how to make the certificates that they read from the secret clustor-identity.
apiVersion: v1
kind: Service
metadata:
  name: clustor
  labels: { app.kubernetes.io/name: clustor }
spec:
  # Headless: it gives each pod a name of its own, clustor-0.clustor and so on.
  clusterIP: None
  # Nodes find each other before they are ready; without this nobody would ever find a quorum.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: clustor }
  ports:
    - { name: peers, port: 26021 }
    - { name: clients, port: 26031 }
    - { name: admin, port: 26020 }
---
# For clients inside the cluster: clustor-client:26031 is any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: clustor-client
  labels: { app.kubernetes.io/name: clustor }
spec:
  selector: { app.kubernetes.io/name: clustor }
  ports:
    - { name: clients, port: 26031, targetPort: clients }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: clustor
  labels: { app.kubernetes.io/name: clustor }
spec:
  # Of three nodes two are a majority: maintenance takes one at a time.
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: clustor }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: clustor
  labels: { app.kubernetes.io/name: clustor }
spec:
  replicas: 3
  serviceName: clustor
  # A new cluster is founded by all of its members at the same time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: clustor }
  template:
    metadata:
      labels: { app.kubernetes.io/name: clustor }
    spec:
      # Kubernetes would add CLUSTOR_PORT and others for the services above.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app.kubernetes.io/name: clustor }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: clustor
          image: clustor:0.8.0
          args: [start]
          env:
            - name: CLUSTOR_CLUSTER
              value: clustor
            - name: CLUSTOR_NODE_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # Clients are sent to the second address of the leader, so it must resolve in their namespace too.
            - name: CLUSTOR_MEMBERS
              value: >-
                clustor-0=clustor-0.clustor:26021/clustor-0.clustor.$(NAMESPACE).svc:26031,clustor-1=clustor-1.clustor:26021/clustor-1.clustor.$(NAMESPACE).svc:26031,clustor-2=clustor-2.clustor:26021/clustor-2.clustor.$(NAMESPACE).svc:26031
            - name: CLUSTOR_LISTEN
              value: 0.0.0.0:26021
            - name: CLUSTOR_CLIENT_LISTEN
              value: 0.0.0.0:26031
            - name: CLUSTOR_ADMIN_LISTEN
              value: 0.0.0.0:26020
            - name: CLUSTOR_TLS_CERT_FILE
              value: /identity/$(CLUSTOR_NODE_ID).crt
            - name: CLUSTOR_TLS_KEY_FILE
              value: /identity/$(CLUSTOR_NODE_ID).key
            - name: CLUSTOR_TLS_CA_FILE
              value: /identity/ca.crt
            - name: CLUSTOR_LOG_FORMAT
              value: json
          ports:
            - { name: peers, containerPort: 26021 }
            - { name: clients, containerPort: 26031 }
            - { name: admin, containerPort: 26020 }
          # /livez fails only when the process hangs. A node without a quorum is not ready, but nothing that a restart would help.
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/clustor }
            - { name: identity, mountPath: /identity, readOnly: true }
      volumes:
        - name: identity
          secret: { secretName: clustor-identity, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }

# One pod that keeps its log on a volume of its own: the cold start of docs/disaster_recovery.md. For three replicas take `--role=standalone` away,
# set `replicas: 3`, and give the two variables below that are comments; the same volume goes on as the first member.
# The pods share one certificate: it needs a SPIFFE name such as spiffe://shop/ns/default/sa/ceptra, and the host name of each pod.
# The Dockerfile beside this file builds the image.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ceptra
spec:
  serviceName: ceptra
  replicas: 1
  # No pod is ready without a majority, so none may wait for another to be.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: ceptra }
  template:
    metadata:
      labels: { app: ceptra }
    spec:
      terminationGracePeriodSeconds: 60
      # Kubernetes would add CEPTRA_PORT and others for a service of that name.
      enableServiceLinks: false
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: ceptra }
      securityContext: { fsGroup: 1000, fsGroupChangePolicy: OnRootMismatch }
      containers:
        - name: ceptra
          image: ceptra
          imagePullPolicy: IfNotPresent
          command: [ceptra, start, --role=standalone]
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: CEPTRA_NODE_ID, value: $(POD) }
            - { name: CEPTRA_ADVERTISE_HOST, value: $(POD).ceptra }
            - { name: CEPTRA_ADMIN_BIND, value: '0.0.0.0:26020' }
            - { name: CEPTRA_RAFT_BIND, value: '0.0.0.0:26021' }
            - { name: CEPTRA_DATA_DIR, value: /var/lib/ceptra }
            - { name: CEPTRA_BACKUP_TO, value: /mnt/shipments }
            # - { name: CEPTRA_CONTROL_PLANE_URL, value: 'https://$(POD).ceptra:26020' }
            # - { name: CEPTRA_PEER_RAFT_ADDRS, value: 'ceptra-0=ceptra-0.ceptra:26021,ceptra-1=ceptra-1.ceptra:26021,ceptra-2=ceptra-2.ceptra:26021' }
            - { name: CEPTRA_TLS_IDENTITY_CERT, value: /etc/ceptra/pki/cert.pem }
            - { name: CEPTRA_TLS_IDENTITY_KEY, value: /etc/ceptra/pki/key.pem }
            - { name: CEPTRA_TLS_TRUST_BUNDLE, value: /etc/ceptra/pki/ca.pem }
          ports:
            - { name: admin, containerPort: 26020 }
            - { name: raft, containerPort: 26021 }
          # /livez fails only when the process hangs. A restart does not help a node that is busy or has no quorum.
          startupProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: { path: /livez, port: admin, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: admin, scheme: HTTPS }
            periodSeconds: 5
            timeoutSeconds: 3
          lifecycle:
            preStop:
              exec:
                command: [bootstrapper, pre-stop]
          volumeMounts:
            - { name: data, mountPath: /var/lib/ceptra }
            - { name: shipments, mountPath: /mnt/shipments }
            - { name: pki, mountPath: /etc/ceptra/pki, readOnly: true }
      volumes:
        - name: shipments
          persistentVolumeClaim: { claimName: ceptra-shipments }
        - name: pki
          secret: { secretName: ceptra-pki }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
---
# The backup must outlive the data volumes, and every pod writes to it. Choose a storage class that allows that; one pod can do with ReadWriteOnce.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: ceptra-shipments
spec:
  accessModes: [ReadWriteMany]
  resources: { requests: { storage: 40Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ceptra
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: ceptra }
---
apiVersion: v1
kind: Service
metadata:
  name: ceptra
spec:
  clusterIP: None
  # The pods must find each other before they can be ready.
  publishNotReadyAddresses: true
  selector: { app: ceptra }
  ports:
    - { name: admin, port: 26020 }
    - { name: raft, port: 26021 }

# Three silos whose disks are discarded. If all of them are killed at once, only the backups remain.
# So prefer kubernetes.yaml, and read docs/operate/deploy.md first. Do not apply both files.
#   kubectl create secret generic shop --from-literal=cluster-secret=$(openssl rand -hex 32) --from-literal=admin-token=$(openssl rand -hex 32)
#   kubectl apply -f deployment.yaml
# Only at the first start, by hand, when all three pods run. Never put it into a hook or a Job:
#   kubectl exec deployment/shop -- orleans-replication init

apiVersion: v1
kind: Service
metadata:
  name: shop-silos
spec:
  clusterIP: None
  publishNotReadyAddresses: true # One name for old and new silos, also for those that are not ready.
  selector: { app: shop }
  ports:
    - { name: raft, port: 4001 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# A drain stops a pod before its replacement starts. So it may take only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: shop }
---
# The only disk that stays. Without such a storage class, store the backups in S3 or Azure.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: shop-backups
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 100Gi }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3 # Never scale to zero.
  strategy:
    type: RollingUpdate # Never Recreate.
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } # An old silo stops only beside a ready one that can take its vote.
  minReadySeconds: 30 # A build that crashes soon after its start gets no vote from an old silo.
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      terminationGracePeriodSeconds: 45 # preStop, and 30 seconds in which the silo hands over its vote and stops.
      securityContext:
        runAsNonRoot: true
        fsGroup: 1654 # The group of the image's user. It may write to the volumes.
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints: # A node that fails must not take two voters with it.
        - maxSkew: 1
          minDomains: 3 # During a drain, the new pod waits for a third node. Nothing would move it back later.
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: shop }
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: silo
          image: shop
          env:
            - { name: Orleans__Replication__DisposableDataDirectory, value: "true" }
            - { name: Orleans__Replication__Discovery, value: "shop-silos:4001" }
            - { name: Orleans__Replication__Backups__Folder, value: /backups }
            - { name: Orleans__Replication__Backups__PointEvery, value: 1min }
            - name: Orleans__Name
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: Orleans__Replication__ClusterSecret
              valueFrom:
                secretKeyRef: { name: shop, key: cluster-secret }
            - name: Orleans__Replication__AdminToken
              valueFrom:
                secretKeyRef: { name: shop, key: admin-token }
            - name: ORLEANS_REPLICATION_TOKEN # For the tool in the container.
              valueFrom:
                secretKeyRef: { name: shop, key: admin-token }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: raft, containerPort: 4001 }
            - { name: silo, containerPort: 11111 }
            - { name: gateway, containerPort: 30000 }
          livenessProbe:
            httpGet: { path: /health/live, port: http }
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 5
          lifecycle:
            preStop: # Requests still arrive for a moment, until all nodes know that this pod stops.
              sleep: { seconds: 5 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 500m, memory: 1Gi, ephemeral-storage: 10Gi }
            limits: { memory: 1Gi } # As the request, so that the pod is evicted late. Add what your grains need to both.
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups }
            - { name: scratch, mountPath: /tmp }
      volumes:
        - { name: data, emptyDir: {} } # It outlasts a restart of the container, but not the pod.
        - { name: backups, persistentVolumeClaim: { claimName: shop-backups } }
        - { name: scratch, emptyDir: {} }

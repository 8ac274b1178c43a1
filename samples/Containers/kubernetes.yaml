# Three silos. Create the secret first:
#   kubectl create secret generic shop --from-literal=cluster-secret=$(openssl rand -hex 32) --from-literal=admin-token=$(openssl rand -hex 32) \
#     --from-literal=rollout-token=$(openssl rand -hex 32)
#   kubectl apply -f kubernetes.yaml
# Only at the first start, by hand, when all three pods run. Never put it into a hook or a Job:
#   kubectl exec shop-0 -- orleans-replication init
# After each later change of the pods, such as a new image: ./rollout.sh shop

# The name under which the silos find each other.
apiVersion: v1
kind: Service
metadata:
  name: shop-silos
spec:
  clusterIP: None
  publishNotReadyAddresses: true # Silos must find each other before they are ready.
  selector: { app: shop }
  ports:
    - { name: raft, port: 4001 }
---
# The name for callers. It leads to silos that are ready.
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# Nodes are drained one after the other. rollout.sh respects it too.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # Otherwise, two pods that never get ready could not be replaced.
  selector:
    matchLabels: { app: shop }
---
# All silos share it. If no storage class offers that, remove it and the lines marked "backups", and use S3 or Azure.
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
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-silos
  replicas: 3
  podManagementPolicy: Parallel # The first silo is ready only when a majority runs.
  updateStrategy:
    type: OnDelete # rollout.sh replaces the pods. A RollingUpdate would stop a second silo while one is down.
    rollingUpdate: null # Removes what Kubernetes has filled in for an earlier RollingUpdate.
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      terminationGracePeriodSeconds: 45 # preStop, and 30 seconds in which the silo stops.
      securityContext:
        runAsNonRoot: true
        fsGroup: 1654 # The group of the image's user. It may write to the volume.
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints: # A zone or a node that fails should take only one silo with it.
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop }
        - maxSkew: 1
          minDomains: 3 # During a drain, the pod waits for a third node. For a trial on fewer nodes, remove this line.
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: shop }
      containers:
        - name: silo
          image: shop
          env:
            - { name: Orleans__Replication__Discovery, value: "shop-silos:4001" }
            - { name: Orleans__Replication__Voters, value: "3" }
            - { name: Orleans__Replication__Backups__Folder, value: /backups } # backups
            - { name: Orleans__Replication__Backups__PointEvery, value: 1min }
            - name: Orleans__Replication__Zone # Kubernetes 1.35 copies this label from the node. Empty without it.
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - name: Orleans__Name # The name of the silo in the tool.
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: Orleans__Replication__ClusterSecret
              valueFrom:
                secretKeyRef: { name: shop, key: cluster-secret }
            - name: Orleans__Replication__AdminToken
              valueFrom:
                secretKeyRef: { name: shop, key: admin-token, optional: true }
            - { name: Orleans__Replication__Operators__rollout__Role, value: Monitor } # For the Job in rollout.yaml.
            - name: Orleans__Replication__Operators__rollout__Token
              valueFrom:
                secretKeyRef: { name: shop, key: rollout-token, optional: true }
            - name: ORLEANS_REPLICATION_TOKEN # For the tool in the container.
              valueFrom:
                secretKeyRef: { name: shop, key: admin-token, optional: true }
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
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi } # The silo sizes its buffers by this limit. Add what your grains need to both.
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups } # backups
            - { name: scratch, mountPath: /tmp }
      volumes:
        - { name: backups, persistentVolumeClaim: { claimName: shop-backups } } # backups
        - { name: scratch, emptyDir: {} } # The tool unpacks backups here, for example in 'verify'.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }

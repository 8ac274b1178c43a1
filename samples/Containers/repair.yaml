# A pod with the tool and the volume of a stopped silo, for commands such as 'recover' and 'restore'.
# Write your image, and the claim of that silo.
apiVersion: v1
kind: Pod
metadata:
  name: shop-repair
spec:
  terminationGracePeriodSeconds: 1
  securityContext:
    runAsNonRoot: true
    fsGroup: 1654
    seccompProfile: { type: RuntimeDefault }
  containers:
    - name: tool
      image: shop
      command: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        capabilities: { drop: [ALL] }
      volumeMounts:
        - { name: data, mountPath: /data }
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-shop-0 }

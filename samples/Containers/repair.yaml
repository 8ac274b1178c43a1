# A pod with the tool, the volume of a stopped silo and the backups, for commands such as 'recover', 'merge' and 'restore'.
# Write your image, and the claim of that silo. With S3 or Azure, remove the lines marked "backups".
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
        - { name: backups, mountPath: /backups } # backups
  volumes:
    - name: data
      persistentVolumeClaim: { claimName: data-shop-0 }
    - { name: backups, persistentVolumeClaim: { claimName: shop-backups } } # backups

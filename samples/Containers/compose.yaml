# Three silos on one machine:
#   echo "CLUSTER_SECRET=$(openssl rand -hex 32)" > .env
#   echo "ADMIN_TOKEN=$(openssl rand -hex 32)" >> .env
#   docker compose up --build --detach
# Only at the first start, by hand:
#   docker compose exec silo1 orleans-replication init

x-silo: &silo
  # No 'image': builds that run at the same time must not write one tag. The three images share their layers.
  build:
    context: ../..
    dockerfile: samples/Containers/Dockerfile
  environment:
    Orleans__Replication__Discovery: silo1:4001,silo2:4001,silo3:4001
    Orleans__Replication__Voters: "3"
    Orleans__Replication__Backups__Folder: /backups
    Orleans__Replication__Backups__PointEvery: 1min
    Orleans__Replication__ClusterSecret: ${CLUSTER_SECRET:?Set it in the file .env}
    Orleans__Replication__AdminToken: ${ADMIN_TOKEN:?Set it in the file .env}
    ORLEANS_REPLICATION_TOKEN: ${ADMIN_TOKEN:?Set it in the file .env} # For the tool in the container.
  read_only: true # Each silo has a volume at /tmp, where the tool unpacks backups, for example in 'verify'.
  cap_drop: [ALL]
  restart: unless-stopped
  stop_grace_period: 40s # The silo stops within 30 seconds.

services:
  silo1:
    <<: *silo
    ports: ["8081:8080"]
    volumes: ["silo1:/data", "backups:/backups", "/tmp"]
  silo2:
    <<: *silo
    ports: ["8082:8080"]
    volumes: ["silo2:/data", "backups:/backups", "/tmp"]
  silo3:
    <<: *silo
    ports: ["8083:8080"]
    volumes: ["silo3:/data", "backups:/backups", "/tmp"]

volumes:
  silo1:
  silo2:
  silo3:
  backups: # All silos share it. In production, it belongs on another machine.

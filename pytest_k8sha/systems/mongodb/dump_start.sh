mkdir data && mongod --dbpath data --bind_ip 127.0.0.1 --nounixsocket --setParameter ttlMonitorEnabled=false   --fork --logpath "$HOME/server.log"

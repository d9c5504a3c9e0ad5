# Earshot as a container. docs/containers.md has the commands.
name: earshot
services:
  earshot:
    image: earshot
    pull_policy: never # it is built here, and no registry has it
    build:
      context: ../../..
      dockerfile: cmd/earshot/package/Containerfile
    container_name: earshot
    command: [agent, --last-good]
    restart: always
    network_mode: host # the node is the machine
    pid: host # the `socket` check finds other containers by their processes
    cap_drop: [ALL]
    # The first two are enough. The next two keep the lease on a busy machine, and BPF is for `xdp: true`.
    cap_add: [NET_ADMIN, NET_RAW, SYS_NICE, IPC_LOCK, BPF]
    security_opt: [no-new-privileges:true]
    read_only: true
    stop_grace_period: 1m # a drain takes up to 45 s
    volumes:
      - /etc/earshot:/etc/earshot
      - /var/lib/earshot:/var/lib/earshot
      - /run/earshot:/run # all of /run would include the engine's socket
      - /run/NetworkManager/devices:/run/NetworkManager/devices:ro # to leave an interface alone until it is configured

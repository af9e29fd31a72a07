# Functions for scenarios that need the lab's HAProxy, its test build or its images. Only the lab has them: it inserts this text after
# story.py. On NixOS only machines that are configured as edges have HAProxy; `nixos-edge.nix` tests them.


def make_edges(machines, admit: bool = True):
    """Makes these agents edges: HAProxy on them forwards requests to the apps."""
    if admit:
        admit_edges(machines)
    for machine in machines:
        machine.succeed("cp /etc/drover/drover.toml /run/no-edge.toml && printf '\\n[edge]\\n' >> /etc/drover/drover.toml")
        machine.succeed("systemctl restart droverd-agent.service")
    for machine in machines:
        machine.wait_for_open_port(80, timeout=SOON)


def unmake_edges(machines):
    for machine in machines:
        machine.succeed("cat /run/no-edge.toml > /etc/drover/drover.toml && systemctl restart droverd-agent.service")
    for machine in machines:
        machine.wait_for_closed_port(80, timeout=SOON)


def run_version(machine, role, newer):
    """Selects which release droverd plays on a machine, the next one or its own, and restarts it."""
    override = f"/etc/systemd/system/droverd-{role}.service.d/newer.conf"
    if newer:
        write_file(machine, override, "[Service]\nEnvironment=DROVER_PLAYS_NEXT_RELEASE=yes\n")
    else:
        machine.succeed(f"rm -f {override}")
    machine.succeed("systemctl daemon-reload")
    # The scenario checks whether it starts: a master must sometimes refuse.
    machine.execute(f"systemctl restart droverd-{role}")


def push_debian(name):
    """Makes an image of Debian with the packages that `LAYERS` in lab/roots.py has under this name."""
    masters[0].copy_layer(name, "/root/layer.tar")
    masters[0].succeed(f"cd /root && umoci new --image oci:{name} && umoci raw add-layer --image oci:{name} layer.tar && rm layer.tar")
    push(name, name)


def bring_up_with_images(settings="", megabytes=512):
    """Starts a cluster whose agents can pull from `REGISTRY` on the first master. `settings` are lines of `[agent.images]`. Each agent has
    a disk of `megabytes` for its store."""
    for agent in agents:
        # The upper layer of an overlay cannot be on the node's root, which is one itself.
        agent.give_disk(STORE, megabytes)
    start_all()
    start_registry(masters[0])
    registry = f'[agent.images.registries."{REGISTRY}"]\ninsecure = true\ncredentials_file = "/etc/drover/registry"\n'
    for agent in agents:
        write_file(agent, "/etc/drover/registry", "shop:secret\n")
        write_file(agent, "/etc/drover/drover.toml", f"{config_of(agent)}\n[agent.images]\n{settings}\n{registry}")
    bring_up_cluster()

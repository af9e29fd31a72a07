# nodes: masters=1 agents=2 vm=false images=true alone=true long=true systemd=257 timeout=900
"""Debian's RabbitMQ, with its default settings, names its data after its host. With a volume, it finds a durable message after each start."""

STACK = f"""
[[apps]]
id = "/shop/mq"
image = "{REGISTRY}/rabbitmq"
args = ["/usr/lib/rabbitmq/bin/rabbitmq-server"]
user = "rabbitmq"
mem = "512M"
volumes = [{{ name = "data", path = "/var/lib/rabbitmq" }}]
healthChecks = [{{ protocol = "TCP", port = 5672, intervalSeconds = 2 }}]
"""


def amqp(code):
    """Its user `guest` may only connect from the same host."""
    program = f"import pika; channel = pika.BlockingConnection().channel(); channel.queue_declare('orders', durable=True); {code}"
    return drover_on(masters[0], f"exec /shop/mq -- python3 -c {shlex.quote(program)}")[0].strip()


def successor(task):
    """Waits for the next task, and requires the message. That is not acknowledged, so it stays in the queue."""
    [new] = eventually("another task runs", lambda: [other for other in running("/shop/mq") if other["id"] != task["id"]], timeout=180)
    machine_of(new).wait_until_succeeds(f"journalctl --quiet DROVER_TASK={new['id']} --grep 'completed with'", timeout=180)
    assert amqp("print(channel.basic_get('orders')[2])") == "b'one pizza'"
    return new


bring_up_with_images(megabytes=1024)
push_debian("rabbitmq")
apply_file(STACK, "--timeout 4min")
[task] = wait_running("/shop/mq", 1)
amqp("channel.confirm_delivery(); channel.basic_publish('', 'orders', 'one pizza', pika.BasicProperties(delivery_mode=2))")
node = machine_of(task)

with subtest("a crash"):
    node.succeed(f"systemctl kill --kill-whom=main --signal=KILL drover-{task['id']}.service")
    task = successor(task)

with subtest("a reboot"):
    node.shutdown()
    node.start()
    task = successor(task)

with subtest("a move"):
    drover_on(masters[0], "volumes move /shop/mq:data")
    assert machine_of(successor(task)) is not node

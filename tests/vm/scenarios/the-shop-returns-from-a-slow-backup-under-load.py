# nodes: masters=3 agents=1 vm=false images=true postgres=true restic=true alone=true long=true timeout=1200
"""The shop runs under pgbench, and is saved with pg_basebackup. The upload of its backup to S3 is so slow that checkpoints pass meanwhile, which
is no problem. After the loss of the database's node, another one has all transactions up to the backup, and the balances agree."""

from concurrent.futures import ThreadPoolExecutor

from tutorial.reader import blocks

_, MEASURE_WAL = blocks("backups.md", "A database")


def sql(statement):
    return " ".join(shop.sql(statement))


def is_streaming():
    return sql("SELECT phase FROM pg_stat_progress_basebackup") == "streaming database files"


def wait_for_checkpoint():
    """Waits until one that begins after now is complete. pgbench causes it."""
    now = sql("SELECT pg_current_wal_lsn()")
    eventually("a checkpoint passes", lambda: sql(f"SELECT redo_lsn > '{now}' FROM pg_control_checkpoint()") == "t", timeout=300)


n4.install_program("weed")
shop = Shop(has_bucket=True)
node, directory = place_of("/shop/db:data")
# It stands for large tables: restic buffers about 100 MiB before it makes pg_basebackup wait.
node.succeed(f"head -c 300M /dev/urandom > {directory}/large && chown --reference={directory} {directory}/large")
large = node.succeed(f"cksum < {directory}/large")
shop.run("drover exec /shop/db -- pgbench -U shop --initialize --quiet shop")
shop.run("systemd-run --collect drover exec /shop/db -- pgbench -U shop --no-vacuum --client=2 --rate=200 --time=1200 shop")
eventually("pgbench writes", lambda: int(sql("SELECT count(*) FROM pgbench_history")))

with subtest("a backup succeeds although checkpoints pass during its upload"), ThreadPoolExecutor() as pool:
    repository, wal = backup_set("/shop/db")["repository"], int(shop.run(MEASURE_WAL))
    shop.bucket.inject(repository, "write", "slow")
    created = pool.submit(backups, "create /shop/db")
    try:
        eventually("pg_basebackup runs", is_streaming)
        wait_for_checkpoint()
        wait_for_checkpoint()
        least = pgbench_transactions(sql)
        assert is_streaming() and not problems("backup_failed"), problems("backup_failed")
    finally:
        shop.bucket.heal(repository)
    created.result()
    most = pgbench_transactions(sql)

with subtest("the guide's command measures the WAL of that time"):
    written = int(shop.run(MEASURE_WAL)) - wal
    log.log(f"{written} MiB")
    assert 0 < 2 * written < 1024

with subtest("after the loss of its node, the database has these transactions, and the balances agree"):
    eventually("pgbench writes", lambda: pgbench_transactions(sql) > most)
    node.replace()
    powered_off.add(node.name)
    wait_node(node, "unreachable")
    backups("restore /shop/db --yes")
    count = pgbench_transactions(sql)
    log.log(f"{least} <= {count} <= {most} transactions")
    assert least <= count <= most
    successor, directory = place_of("/shop/db:data")
    assert successor is not node and successor.succeed(f"cksum < {directory}/large") == large
    order = f"curl --silent --show-error --fail --request POST --connect-to ::{successor.name}: https://shop.example.org/orders"
    n4.wait_until_succeeds(order, timeout=SOON)

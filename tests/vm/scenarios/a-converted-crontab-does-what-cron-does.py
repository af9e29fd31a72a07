# nodes: masters=1 agents=1 vm=false cron=true alone=true long=true
"""The jobs of `drover convert crontab`, on a node with the grants that its output names, leave the same files as Debian's cron does."""

import tomllib

CRONTAB = r"""
GREETING = ' a "b" $c '
* * * * * echo "$GREETING|$LOGNAME|$HOME|$PWD" > out/variables
* * * * * cat > out/input%Joe,%%it's 100\% $HOME\\ %end
* * * * * printf '\%s.' a\\b 'c\d' > out/escapes
* * * * * cat /tmp/shared > /srv/ann/shared && cp /srv/ann/shared ~/out/shared
SHELL=/bin/bash
* * * * * echo {1..3} > out/shell
"""
FILES = ["escapes", "input", "shared", "shell", "variables"]


def written():
    found = {name: node.execute(f"cat /home/ann/out/{name}") for name in FILES}
    return all(status == 0 and text for status, text in found.values()) and found


bring_up_cluster()
node = agents[0]
node.succeed("useradd --create-home ann && install -d -o ann /srv/ann /home/ann/out && echo shared > /tmp/shared")

with subtest("cron runs the lines"):
    write_file(node, "/root/crontab", CRONTAB)
    node.succeed("crontab -u ann /root/crontab && systemctl start cron")
    by_cron = eventually("cron has run every line", written, timeout=90)
    converted = node.succeed("echo '@reboot sleep 1000 & date >> boots' | cat /var/spool/cron/crontabs/ann - | drover convert crontab --user ann")
    node.succeed("crontab -u ann -r && systemctl stop cron && rm /home/ann/out/* /srv/ann/shared")

with subtest("with the grants that the output names, the jobs do the same"):
    grants = "[agent.tasks]" + converted.partition("[agent.tasks]")[2].partition("# To confine")[0].replace("#", "")
    t.assertEqual(tomllib.loads(grants)["agent"]["tasks"]["users"], ["ann"])
    write_file(node, "/etc/drover/drover.toml", config_of(node).partition("[agent.tasks]")[0] + grants)
    node.succeed("systemctl reload droverd-agent")
    write_file(masters[0], "/root/jobs.toml", converted)
    masters[0].succeed("drover apply -f /root/jobs.toml")
    t.assertEqual(eventually("drover has run every line", written, timeout=90), by_cron)

with subtest("the command of @reboot has run once, what it started stays, and it runs again after a reboot"):
    node.succeed("test $(wc -l < /home/ann/boots) = 1 && grep -qax sleep.1000. /proc/[0-9]*/cmdline && sync")
    cut_power(node)
    power_on(node)
    node.wait_until_succeeds("test $(wc -l < /home/ann/boots) = 2", timeout=90)

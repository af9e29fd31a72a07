# The script of the test in flake.nix. It can use the functions of NixOS' test driver, and those of drover.lib.testCluster.
start_cluster()

visit = "curl --fail --header 'Host: web.example.org' http://localhost/"

with subtest("the app runs on two machines, and is reachable from outside and by its name"):
    tasks = wait_running("/web", 2)
    t.assertEqual(len({task["node"] for task in tasks}), 2)
    n1.wait_until_succeeds(visit, timeout=60)
    n2.wait_until_succeeds("getent hosts web.drover.internal", timeout=60)

with subtest("the job gets its secret"):
    n1.succeed("drover jobs run report --wait")
    n1.wait_until_succeeds("drover logs report | grep 'the token has 32 characters'", timeout=60)

with subtest("the app survives the loss of a machine that has an instance"):
    lost = [machine_of(task) for task in tasks if task["node"] != "n1"][0]
    cut_power(lost)
    wait_node(lost, "unreachable")
    eventually("two instances run on the others", lambda: len([task for task in running("/web") if task["node"] != lost.name]) == 2)
    n1.wait_until_succeeds(visit, timeout=60)

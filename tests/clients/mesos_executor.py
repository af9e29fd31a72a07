"""An executor, as frameworks write them with pymesos. `mesos_python.py` sends it to the nodes, together with the client.

Each of its tasks runs until it is killed, or until the framework sends a message with the word `finish` and the id of the task. Other messages
are sent back.
"""

import logging
import sys

import pymesos


class Executor(pymesos.Executor):
    def report(self, driver, task_id, state, data=b""):
        labels = {"labels": [{"key": "state", "value": state}]}
        driver.sendStatusUpdate({"task_id": task_id, "state": state, "data": pymesos.encode_data(data), "labels": labels})

    def launchTask(self, driver, task):
        self.report(driver, task.task_id, "TASK_RUNNING", pymesos.decode_data(task.data).upper())

    def killTask(self, driver, task_id):
        self.report(driver, task_id, "TASK_KILLED")

    def frameworkMessage(self, driver, message):
        word, _, rest = pymesos.decode_data(message).partition(b" ")
        if word == b"finish":
            self.report(driver, {"value": rest.decode()}, "TASK_FINISHED", b"done")
        else:
            driver.sendFrameworkMessage(message)


if __name__ == "__main__":
    logging.basicConfig(stream=sys.stdout)
    pymesos.MesosExecutorDriver(Executor(), use_addict=True).run()

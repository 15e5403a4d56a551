"""Clients and handlers that fork, or that use `multiprocessing`."""

import signal
import subprocess
import sys
import unittest

from real_broker import BrokerCase, until

EXECUTOR = """
import ctypes, multiprocessing, os, resource, time, reelhost
executor = reelhost.Executor(max_concurrency=3)
executor.task("echo")(lambda args, job: args)

@executor.task("gate")
def gate(args, job):
    while os.path.exists(args["file"]):
        job.progress(str(os.getpid()))
        time.sleep(0.02)
    return "open"

@executor.task("forked-gate")
def forked_gate(args, job):
    child = multiprocessing.get_context("fork").Process(target=gate, args=[args, job])
    child.start()
    child.join()

def refuse():
    raise reelhost.TaskError("no_face", "nobody is there")

@executor.task("pool")
def pool(args, job):
    with multiprocessing.get_context(args["method"]).Pool(1) as workers:
        workers.apply(refuse)

@executor.task("crash")
def crash(args, job):
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    ctypes.string_at(0)

executor.run()
"""
CLIENT = """
import os, sys, reelhost
with reelhost.Client() as closed:
    ended = closed.enqueue("echo", timeout=60)
    ended.outcome(60)
with reelhost.Client(name="same") as client:
    running = client.enqueue("gate", {"file": sys.argv[1]}, timeout=600)
    child = os.fork()
    for number in range(20):
        args = {"child": child, "number": number}
        assert client.enqueue("echo", args, timeout=60).outcome(60).result == args
    if child == 0:
        os.unlink(sys.argv[1])
    else:
        assert os.waitpid(child, 0)[1] == 0
    try:
        closed.job(running.id).outcome(60)
    except reelhost.BrokerError as error:
        print(error.code, ended.outcome(60).result, running.outcome(60).result, client.status(running.id)["state"])
"""


class Forks(BrokerCase):
    def setUp(self) -> None:
        (self.folder / "main.py").write_text(EXECUTOR)
        self.executor = self.start(sys.executable, str(self.folder / "main.py"))
        self.gate = self.folder / "gate"
        self.gate.touch()
        self.addCleanup(self.gate.unlink, missing_ok=True)

    def test_both_sides_of_a_forked_client_get_their_own_results(self) -> None:
        output = self.start(sys.executable, "-c", CLIENT, str(self.gate), stdout=subprocess.PIPE).communicate(None, 120)
        self.assertEqual(output[0], b"client_closed {} open completed\n" * 2, self.log())

    def test_the_error_of_a_pools_worker_fails_the_job(self) -> None:
        for method in ("fork", "spawn"):
            error = self.client().enqueue("pool", {"method": method}, timeout=60).outcome(60).error
            self.assertEqual(repr(error), "TaskError('no_face', 'nobody is there')")

    def test_a_child_reports_progress_and_does_not_hide_the_death_of_its_executor(self) -> None:
        client = self.client()
        job = client.enqueue("forked-gate", {"file": str(self.gate)}, timeout=60)
        self.assertNotEqual(int(next(job.progress())["stage"]), self.executor.pid)
        self.end(self.executor, signal.SIGKILL)
        until(lambda: not any(runtime.get("tasks") for runtime in client.inspect("runtimes")[0]))

    def test_a_segfault_leaves_the_stack_of_its_handler(self) -> None:
        self.client().enqueue("crash", timeout=60)
        self.assertEqual(self.executor.wait(60), -signal.SIGSEGV)
        # The host reports only the last 18 lines.
        self.assertRegex("\n".join(self.log().splitlines()[-18:]), r'main.py", line \d+ in crash')


if __name__ == "__main__":
    unittest.main()

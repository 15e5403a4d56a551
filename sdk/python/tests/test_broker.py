"""Executors with the real broker: deaths, cancels and stops."""

import signal
import socket
import subprocess
import sys
import unittest
from pathlib import Path

from real_broker import BrokerCase, until, until_text
from test_handlers import is_running

COUNT = """
@executor.task("count.v1", idempotent={idempotent})
def count(args, job):
    with open(args["file"], "a") as file:
        file.write("began\\n")
    while not os.path.exists(args["file"] + ".go"):
        job.check()
        time.sleep(0.01)
    return {{"pid": os.getpid()}}
"""
SLOW = """
@executor.task("slow.v1")
def slow(args, job):
    print("begun", flush=True)
    return {"code": job.run(["sh", "-c", "sleep 600 & echo $! > $0; wait", args["file"]]).exit_code}
@executor.task("deaf.v1")
def deaf(args, job):
    print("begun", flush=True)
    time.sleep(600)
"""


class Deaths(BrokerCase):
    # [sdk:resume]
    def test_a_job_runs_once_while_its_broker_is_killed_twice(self) -> None:
        self.start_executor(COUNT.format(idempotent=False))
        client, file = self.client(), self.folder / "runs"
        job = client.enqueue("count.v1", {"file": str(file)}, timeout=60)
        for _ in range(2):
            until(file.exists)
            self.end(self.broker, signal.SIGKILL)
            self.start_broker()
        Path(f"{file}.go").touch()
        self.assertEqual(job.outcome(30).state, "completed")
        self.assertEqual(file.read_text(), "began\n")

    # [sdk:stop]
    def test_an_idempotent_job_moves_on_when_its_executor_is_killed_or_stopped(self) -> None:
        client = self.client()
        for number in (signal.SIGKILL, signal.SIGTERM):
            file = self.folder / number.name
            first = self.start_executor(COUNT.format(idempotent=True))
            job = client.enqueue("count.v1", {"file": str(file)}, timeout=60)
            until(file.exists)
            second = self.start_executor(COUNT.format(idempotent=True))
            if number == signal.SIGTERM:
                self.signal_twice(first)  # The second signal does not wait for the job.
            else:
                first.send_signal(number)
            self.assertEqual(first.wait(20), 0 if number == signal.SIGTERM else -9)
            until_text(file, "began\nbegan\n")
            Path(f"{file}.go").touch()
            self.assertEqual(job.outcome(30).result, {"pid": second.pid})
            self.assertEqual(self.end(second), 0)


class Cancels(BrokerCase):
    # [sdk:program]
    def test_a_cancel_reaches_the_children_of_children(self) -> None:
        self.start_executor(SLOW)
        client, file = self.client(), self.folder / "child"
        job = client.enqueue("slow.v1", {"file": str(file)}, timeout=60)
        child = int(until(lambda: file.exists() and file.read_text().strip()))
        self.assertTrue(job.cancel(wait=10))
        self.assertEqual(job.outcome(5).state, "cancelled")
        self.assertFalse(is_running(child))

    def test_a_cancel_hook_may_log_and_fail(self) -> None:
        self.start_executor("""
@executor.task("hook.v1")
def hook(args, job):
    def note():
        job.log.info("stopping")
        time.sleep(0.2)
        open(args["file"] + ".noted", "w").close()
    with job.on_cancel(lambda: 1 / 0), job.on_cancel(note):
        open(args["file"], "w").close()
        while job.reason is None:
            time.sleep(0.01)
    job.check()
executor.task("next.v1")(lambda args, job: "served")
""")
        client, file = self.client(), self.folder / "hook"
        job = client.enqueue("hook.v1", {"file": str(file)}, timeout=60)
        until(file.exists)
        self.assertTrue(job.cancel(wait=10))
        self.assertTrue(Path(f"{file}.noted").exists(), "the job ended before its hook")
        self.assertEqual(client.enqueue("next.v1", timeout=60).outcome(20).result, "served")
        self.assertIn("ZeroDivisionError", self.log())

    def test_an_executor_that_is_killed_before_it_tells_the_guard_takes_its_programs_with_it(self) -> None:
        # Only its group gives the first child away, and only its environment the second.
        children = "env -i sleep 60 & one=$!; setsid sleep 60 &"
        script = f'trap "" TERM; {children} echo $$ $one $! >"$0.new"; mv "$0.new" "$0"; wait'
        executor = self.start_executor(f"""
reelhost.guard.Guard.watch = lambda *_: time.sleep(600)
@executor.task("tree")
def tree(args, job):
    job.run(["sh", "-c", {script!r}, args["file"]])
""")
        file = self.folder / "tree"
        self.client().enqueue("tree", {"file": str(file)}, timeout=60)
        until(file.exists)
        self.end(executor, signal.SIGKILL)
        programs = [int(pid) for pid in file.read_text().split()]
        until(lambda: not any(is_running(pid) for pid in programs))

    def test_a_fork_does_not_hide_the_death_of_an_executor_from_the_guard(self) -> None:
        executor = self.start_executor("""
import os, threading
def fork(file):
    while not os.path.exists(file):
        time.sleep(0.01)
    if os.fork() == 0:
        open(file + ".forked", "w").close()
        while os.path.exists(file):
            time.sleep(0.05)
        os._exit(0)
@executor.task("forks")
def forks(args, job):
    threading.Thread(target=fork, args=[args["file"]]).start()
    job.run(["sh", "-c", 'echo $$ >"$0.new"; mv "$0.new" "$0"; exec sleep 600', args["file"]])
""")
        file = self.folder / "forks"
        self.client().enqueue("forks", {"file": str(file)}, timeout=60)
        until(Path(f"{file}.forked").exists)
        program = int(file.read_text())
        self.addCleanup(file.unlink)
        self.end(executor, signal.SIGKILL)
        until(lambda: not is_running(program))

    # [sdk:log]
    def test_a_job_that_ignores_its_cancel_is_named_and_does_not_keep_the_process(self) -> None:
        executor = self.start_executor(SLOW, stdout=subprocess.PIPE)
        job = self.client().enqueue("deaf.v1", timeout=60)
        assert executor.stdout is not None
        executor.stdout.readline()
        self.signal_twice(executor)
        self.assertEqual(executor.wait(10), 0)
        executor.stdout.close()
        self.assertRegex(self.log(), r"job \w{32} \(deaf.v1\) still runs 3 s after its cancel, in <string>, line \d+")
        error = job.outcome(5).error
        assert error is not None
        self.assertEqual(error.type, "executor_lost")


class Ends(BrokerCase):
    def test_standard_input_ends_an_executor_only_when_a_parent_held_it(self) -> None:
        ours, theirs = socket.socketpair()
        source = 'executor.task("t.v1")(lambda args, job: os.getpid())'
        child, orphan = self.start_executor(source, stdin=theirs), self.start_executor(source)
        theirs.close()
        until(lambda: len(self.client().inspect("runtimes")[0]) == 2)
        ours.close()
        self.assertEqual(child.wait(10), 0)
        self.assertEqual(self.client().enqueue("t.v1", timeout=10).outcome(10).result, orphan.pid)

    def test_an_executor_without_a_broker_says_so_and_stops_at_once(self) -> None:
        source = f"import reelhost; e = reelhost.Executor({self.socket + 'x'!r}); e.task('t')(lambda a, b: 1); e.run()"
        executor = self.start(sys.executable, "-c", source)
        until(lambda: f"no broker listens at {self.socket}x" in self.log())
        self.assertEqual(self.end(executor), 0)


if __name__ == "__main__":
    unittest.main()

"""Clients with the real broker: sessions, schedules, coroutines."""

import asyncio
import os
import threading
import time
import unittest
from pathlib import Path

from real_broker import BrokerCase, code_of, until

import reelhost
from reelhost import testing


class Clients(BrokerCase):
    def test_close_returns_at_any_moment_of_the_handshake(self) -> None:
        def open_and_close() -> None:
            for turn in range(100):
                with reelhost.Client(self.socket):
                    # Holds the interpreter lock, so that the reply waits when the client closes.
                    sum(range(turn * 1000))

        thread = threading.Thread(target=open_and_close, daemon=True)
        thread.start()
        thread.join(60)
        self.assertFalse(thread.is_alive())

    # [sdk:control] [sdk:final]
    def test_a_final_failure_ends_its_dependent_and_a_retry_revives_it(self) -> None:
        executor = reelhost.Executor(self.socket)

        @executor.task("step")
        def step(args, job):
            if args["flaky"] and job.attempt == 1:
                raise reelhost.TaskError("no_file", "not yet", final=True)
            time.sleep(0.05)  # The connection's thread waits for the deadline meanwhile.
            return job.deadline - time.monotonic() > 2**32 / 1000 and job.cwd

        client = self.client()
        first = client.enqueue("step", {"flaky": True}, timeout=60, retries=2)
        terms = {"after": [first.id], "priority": 3, "exclusive": True, "cwd": "/clips", "umask": 0}
        second = client.enqueue("step", {"flaky": False}, timeout=float("inf"), **(terms | {"priority": 1}))
        client.set_priority(second.id, 3)
        stored, _ = client.inspect("job", second.id)
        self.assertEqual({name: stored[name] for name in terms}, terms)
        with executor:
            self.assertEqual(second.outcome(60).error.type, "dependency_failed")
            self.assertEqual(client.retry(first.id), [second.id])
            self.assertEqual(client.job(second.id).outcome(60).result, "/clips")
            self.assertIn("KeyError: 'flaky'", client.enqueue("step", timeout=60).outcome(60).error.traceback)
        with self.assertRaisesRegex(reelhost.BrokerError, "tpu"):
            client.enqueue("step", timeout=60, uses="tpu")
        july = client.schedule("july", "step", timeout=60, cron="0 12 15 7 *", timezone="Europe/Berlin", priority=1)
        client.cancel_schedule(july["id"])
        self.assertEqual(july["next_at"] // 3_600_000 % 24, 10)

    def test_a_cleanup_runs_after_a_failure_and_reads_a_large_result(self) -> None:
        executor = reelhost.Executor(self.socket)

        @executor.task("make")
        def make(args, job):
            if not args:
                raise reelhost.TaskError("empty", "no size")
            return "x" * args["size"]

        @executor.task("clean")
        def clean(args, job):
            return [job.units, job.after[0].error.type, len(job.after[1].result)]

        client = self.client()
        with executor:
            after = [client.enqueue("make", args, timeout=60).id for args in ({}, {"size": 200_000})]
            cleanup = client.enqueue("clean", timeout=60, after=after, run_if="failure")
            self.assertEqual(cleanup.outcome(60).result, [{}, "empty", 200_000])
        alone = testing.run(clean, units={"gpu": ["1"]}, after=[reelhost.TaskError("empty", ""), "ab"])
        self.assertEqual(alone.result, [{"gpu": ["1"]}, "empty", 2])

    def test_sessions_have_a_directory_that_handlers_see(self) -> None:
        executor = reelhost.Executor(self.socket)

        @executor.task("write.v1", sessions="host")
        def write(args: dict[str, str], job: reelhost.Job) -> str:
            job.workspace.output(args["path"]).write_text("x")
            return str(job.workspace.folder)

        client = self.client()
        session = client.open_session("ses-1", "write.v1", {"owner": "test"})
        with executor:
            job = client.enqueue("write.v1", {"path": "a/b"}, timeout=10, session="ses-1")
            self.assertEqual(job.outcome(10).result, session["dir"])
            self.assertTrue(Path(session["dir"], "a/b").exists())
            error = client.enqueue("write.v1", {"path": "../b"}, timeout=10, session="ses-1").outcome(10).error
            assert error is not None
            self.assertEqual((error.type, session["dir"] in error.message), ("invalid_path", False))
        self.assertEqual(client.close_session("ses-1")["state"], "closed")
        self.assertFalse(os.path.exists(session["dir"]))

    # [sdk:client]
    def test_the_same_id_is_the_same_job_and_schedules_make_jobs(self) -> None:
        client = self.client()
        first = client.enqueue("none.v1", {"n": 1}, timeout=10, id="invoice-42")
        self.assertEqual(client.enqueue("none.v1", {"n": 1}, timeout=10, id="invoice-42").id, first.id)
        self.assertEqual(
            code_of(lambda: client.enqueue("none.v1", {"n": 2}, timeout=10, id="invoice-42")), "invalid_enqueue"
        )
        self.assertEqual(client.status(first.id)["state"], "available")
        client.cancel(first.id)
        self.assertEqual(client.job(first.id).outcome(10).state, "cancelled")
        self.assertEqual(code_of(client.job("1" * 32).outcome), "not_found")
        self.assertEqual(client.schedule("s", "tick.v1", every=3600, timeout=10)["kind"], "every")
        until(lambda: [job for job in client.inspect("jobs")[0] if job["task"] == "tick.v1"])
        self.assertIsNotNone(client.cancel_schedule("s")["cancelled_at"])

    def test_coroutines_make_and_serve_many_jobs_at_once(self) -> None:
        executor = reelhost.Executor(self.socket, max_concurrency=50)

        @executor.task("wait.v1")
        async def wait(args: dict[str, int], job: reelhost.Job) -> int:
            job.progress("waiting", detail="a moment")
            await asyncio.sleep(0.05)
            return args["n"]

        @executor.task("exit.v1")
        async def leave(args: dict[str, int], job: reelhost.Job) -> None:
            raise SystemExit(3)

        async def main() -> list[int]:
            async with executor, reelhost.AsyncClient(self.socket) as client:
                outcome = await (await client.enqueue("exit.v1", timeout=10)).outcome()
                self.assertEqual(outcome.error and outcome.error.type, "SystemExit")
                jobs = [await client.enqueue("wait.v1", {"n": n}, timeout=10, queue=f"q{n % 5}") for n in range(50)]
                async for progress in jobs[-1].progress():
                    self.assertEqual(progress["stage"], "waiting")
                return [(await job.outcome()).result for job in jobs]

        self.assertEqual(asyncio.run(main()), list(range(50)))
        until(lambda: not [thread for thread in threading.enumerate() if thread.name.startswith("reelhost")])


if __name__ == "__main__":
    unittest.main()

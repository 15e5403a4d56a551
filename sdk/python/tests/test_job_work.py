"""A job keeps its slot until the programs and the threads that its handler has started have ended."""

import asyncio
import contextlib
import logging
import os
import signal
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

from real_broker import BrokerCase, until

from reelhost import ClientJob, Executor, Job, TaskError


class Work(BrokerCase):
    def submit(self, handler: Any, timeout: float = 600, **options: Any) -> ClientJob:
        executor = Executor(self.socket, keep_output=False)
        executor.task(self.id())(handler)
        executor.task("next")(lambda args, job: self.release.is_set())
        executor.start()
        self.addCleanup(executor.stop)
        self.addCleanup(self.release.set)
        return self.client().enqueue(self.id(), timeout=timeout, **options)

    def setUp(self) -> None:
        self.began, self.release = threading.Event(), threading.Event()
        self.addCleanup(mock.patch.stopall)
        mock.patch("reelhost.command.LEFTOVER_GRACE", 0.1).start()
        mock.patch("reelhost.job_work.FAILED_GRACE", 0.1).start()
        self.logged = mock.patch.object(logging.getLogger("reelhost.job"), "handle").start()

    def infer(self) -> None:
        self.began.set()
        self.release.wait()

    def assert_next_job_waits(self, says_so: bool = True) -> None:
        following = self.client().enqueue("next", timeout=60)
        if says_so:
            until(lambda: "waits for a call of to_thread" in str(self.logged.call_args_list))
        self.assertRaises(TimeoutError, following.outcome, 0.2)
        self.release.set()
        self.assertIs(following.outcome(60).result, True)

    def await_free_host(self) -> None:
        self.assertEqual(self.client().enqueue("next", timeout=60, exclusive=True).outcome(60).state, "completed")

    # [sdk:outlives]
    def test_a_cancelled_coroutine_keeps_its_slot_until_its_thread_has_ended(self) -> None:
        async def handler(args: Any, job: Job) -> None:
            await asyncio.to_thread(self.infer)

        mock.patch("reelhost.job_work.THREAD_GRACE", 0).start()
        job = self.submit(handler)
        until(self.began.is_set)
        job.cancel()
        self.assert_next_job_waits()

    def test_a_success_keeps_its_slot_for_a_thread_that_it_has_given_up(self) -> None:
        async def handler(args: Any, job: Job) -> None:
            inference = asyncio.create_task(asyncio.to_thread(self.infer))
            await asyncio.to_thread(self.began.wait)
            inference.cancel()

        self.submit(handler)
        until(self.began.is_set)
        self.assert_next_job_waits()

    async def leave_thread(self, args: Any, job: Job) -> str:
        asyncio.get_running_loop().run_in_executor(None, self.infer)
        return "started"

    def test_a_success_keeps_its_resources_for_a_thread(self) -> None:
        mock.patch("reelhost.command.LEFTOVER_GRACE", 600).start()
        job = self.submit(self.leave_thread, exclusive=True)
        until(self.began.is_set)
        self.assert_next_job_waits(says_so=False)
        self.assertEqual(job.outcome(60).result, "started")

    def test_a_success_without_resources_does_not_wait_for_a_background_thread(self) -> None:
        mock.patch("reelhost.command.LEFTOVER_GRACE", 600).start()
        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()
        self.assertEqual(self.submit(self.leave_thread).outcome(60).result, "started")
        self.await_free_host()

    def test_a_thread_that_stays_for_good_does_not_hold_a_failure_with_resources(self) -> None:
        async def handler(args: Any, job: Job) -> None:
            raise TaskError("odd", await self.leave_thread(args, job))

        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()
        self.assertIn("started", str(self.submit(handler, exclusive=True).outcome(60).error))
        until(lambda: "waits for a call" in str(self.logged.call_args_list))
        mock.patch("reelhost.job_work.THREAD_GRACE", 0).start()
        until(lambda: "outlives its job" in str(self.logged.call_args_list))

    def test_a_thread_that_hangs_does_not_turn_a_result_into_a_timeout(self) -> None:
        async def handler(args: Any, job: Job) -> str:
            call = asyncio.get_running_loop().run_in_executor(None, self.infer)
            self.began.wait()
            call.cancel()
            return "fallback"

        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()
        self.assertEqual(self.submit(handler, timeout=3).outcome(60).result, "fallback")
        self.began.clear()
        self.assertEqual(self.submit(handler, timeout=3, exclusive=True).outcome(60).result, "fallback")

    def test_a_success_keeps_the_programs_that_it_has_left(self) -> None:
        file = self.folder / self.id()
        self.addCleanup(file.unlink, missing_ok=True)
        serve = ["sh", "-c", 'touch "$0"; while [ -e "$0" ]; do sleep 0.02; done', str(file)]
        pool, calls = ThreadPoolExecutor(1), []

        def handler(args: Any, job: Job) -> None:
            calls.extend(pool.submit(job.run, argv) for argv in (serve, ["true"]))
            until(file.exists)

        self.assertEqual(self.submit(handler, exclusive=True).outcome(60).state, "completed")
        until(lambda: "outlives its job" in str(self.logged.call_args_list))
        file.unlink()
        self.assertEqual([call.result(60).exit_code for call in calls], [0, 0])

    def sleeper(self) -> tuple[list[str], Path]:
        file = self.folder / self.id()
        return ["sh", "-c", 'echo $$ >"$0.new"; mv "$0.new" "$0"; exec sleep 600', str(file)], file

    def outlives_success(
        self, *, gives_up: bool, exclusive: bool, keep_daemons: bool = False, grace: float = 600
    ) -> bool:
        sleep, file = self.sleeper()
        mock.patch("reelhost.command.LEFTOVER_GRACE", grace).start()
        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()

        async def handler(args: Any, job: Job) -> None:
            call = asyncio.create_task(asyncio.to_thread(job.run, sleep, check=False, keep_daemons=keep_daemons))
            await asyncio.to_thread(until, file.exists)
            if gives_up:
                call.cancel()
                await asyncio.wait([call])

        self.assertEqual(self.submit(handler, exclusive=exclusive).outcome(60).state, "completed")
        self.await_free_host()
        try:
            os.kill(int(file.read_text()), signal.SIGKILL)
        except ProcessLookupError:
            return False
        return True

    def test_a_success_with_resources_leaves_a_program_that_it_has_given_up(self) -> None:
        self.assertTrue(self.outlives_success(gives_up=True, exclusive=True, grace=0.1))
        until(lambda: "outlives its job" in str(self.logged.call_args_list))

    def test_a_success_without_resources_leaves_a_program_that_it_has_given_up(self) -> None:
        self.assertTrue(self.outlives_success(gives_up=True, exclusive=False))

    def test_a_success_does_not_wait_for_the_thread_of_a_kept_daemon(self) -> None:
        self.assertTrue(self.outlives_success(gives_up=False, exclusive=True, keep_daemons=True))

    def test_the_second_program_of_a_failed_coroutine_ends_before_the_report(self) -> None:
        sleep, file = self.sleeper()
        fail = ["sh", "-c", 'until [ -e "$0" ]; do sleep 0.02; done; exit 3', str(file)]

        async def handler(args: Any, job: Job) -> None:
            await asyncio.gather(asyncio.to_thread(job.run, sleep), asyncio.to_thread(job.run, fail))

        self.assertIn("ended with code 3", str(self.submit(handler).outcome(60).error))
        self.assertFalse(Path("/proc", file.read_text().strip()).exists())

    def test_a_program_of_another_thread_ends_with_a_failed_job_and_no_later_one_starts(self) -> None:
        sleep, file = self.sleeper()
        pool, calls = ThreadPoolExecutor(1), []

        def handler(args: Any, job: Job) -> None:
            calls.extend(pool.submit(job.run, sleep, check=False) for _ in range(2))
            until(file.exists)
            raise TaskError("odd", "too early")

        self.assertEqual(self.submit(handler).outcome(60).state, "discarded")
        self.assertFalse(Path("/proc", file.read_text().strip()).exists())
        self.assertRaisesRegex(TaskError, "sh was ended", calls[0].result, 60)
        self.assertRaisesRegex(TaskError, "sh was not started", calls[1].result, 60)

    def test_a_success_keeps_its_resources_while_a_thread_that_it_has_given_up_finishes_its_programs(self) -> None:
        file = self.folder / self.id()
        mock.patch("reelhost.command.LEFTOVER_GRACE", 600).start()

        def work(job: Job) -> None:
            job.run(["sh", "-c", 'touch "$0"; while [ -e "$0" ]; do sleep 0.02; done', file])
            job.run(["touch", f"{file}.done"])

        async def handler(args: Any, job: Job) -> None:
            call = asyncio.create_task(asyncio.to_thread(work, job))
            await asyncio.to_thread(until, file.exists)
            call.cancel()
            await asyncio.wait([call])
            self.began.set()

        job = self.submit(handler, exclusive=True)
        until(self.began.is_set)
        self.assertEqual(job.outcome(60).state, "completed")
        following = self.client().enqueue("next", timeout=60)
        self.assertRaises(TimeoutError, following.outcome, 0.2)
        file.unlink()
        following.outcome(60)
        self.assertTrue(Path(f"{file}.done").exists())

    def test_a_success_does_not_wait_for_a_server_that_a_thread_starts_after_it_was_given_up(self) -> None:
        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()
        file = self.folder / self.id()
        file.touch()
        self.addCleanup(file.unlink)

        def serve(job: Job) -> None:
            self.began.set()
            until(lambda: "waits for a call" in str(self.logged.call_args_list))
            job.run(["sh", "-c", 'while [ -e "$0" ]; do sleep 0.02; done', file])

        async def handler(args: Any, job: Job) -> str:
            call = asyncio.create_task(asyncio.to_thread(serve, job))
            await asyncio.to_thread(self.began.wait)
            call.cancel()
            await asyncio.wait([call])
            return "started"

        for exclusive in (True, False):
            self.began.clear()
            self.logged.reset_mock()
            self.assertEqual(self.submit(handler, exclusive=exclusive).outcome(20).result, "started")
            self.await_free_host()

    def test_a_retry_loop_that_was_given_up_does_not_replace_the_outcome(self) -> None:
        def retry(job: Job) -> None:
            self.began.set()
            until(lambda: "waits for a call" in str(self.logged.call_args_list))
            while not self.release.wait(0.05):
                with contextlib.suppress(Exception):
                    job.run(["false"])

        async def handler(args: Any, job: Job) -> None:
            call = asyncio.create_task(asyncio.to_thread(retry, job))
            await asyncio.to_thread(self.began.wait)
            call.cancel()
            await asyncio.wait([call])
            if state == "discarded":
                raise TaskError("odd", "too slow")

        for state in ("discarded", "completed"):
            self.began.clear()
            self.logged.reset_mock()
            self.assertEqual(self.submit(handler, exclusive=True).outcome(60).state, state)

    def test_the_retry_loop_beside_a_failed_gather_gives_its_thread_back(self) -> None:
        mock.patch("reelhost.job_work.THREAD_GRACE", 0.3).start()
        ended = threading.Event()

        def retry(job: Job) -> None:
            try:
                while not self.release.is_set():
                    with contextlib.suppress(Exception):
                        job.run(["sleep", "600"])
            finally:
                ended.set()

        async def handler(args: Any, job: Job) -> None:
            await asyncio.gather(asyncio.to_thread(retry, job), asyncio.to_thread(job.run, ["false"]))

        self.assertIn("ended with code 1", str(self.submit(handler, exclusive=True).outcome(60).error))
        self.assertTrue(ended.wait(20))

    def test_a_stop_frees_the_resources_of_a_success_with_a_background_thread(self) -> None:
        executor = Executor(self.socket, keep_output=False)
        executor.task(self.id())(self.leave_thread)
        mock.patch("reelhost.command.LEFTOVER_GRACE", 600).start()
        self.addCleanup(self.release.set)
        with executor:
            job = self.client().enqueue(self.id(), timeout=600, exclusive=True)
            until(self.began.is_set)
            self.assertRaises(TimeoutError, job.outcome, 0.5)
            executor.stop(0)
        self.assertEqual(job.outcome(60).result, "started")
        self.assertEqual(self.submit(lambda args, job: "next", exclusive=True).outcome(60).result, "next")

    def test_a_stop_does_not_lose_a_result_that_waits_for_a_thread_that_was_given_up(self) -> None:
        async def handler(args: Any, job: Job) -> str:
            call = asyncio.get_running_loop().run_in_executor(None, self.infer)
            self.began.wait()
            call.cancel()
            return "fallback"

        executor = Executor(self.socket, keep_output=False)
        executor.task(self.id())(handler)
        self.addCleanup(self.release.set)
        with executor:
            job = self.client().enqueue(self.id(), timeout=600, exclusive=True)
            until(lambda: "waits for a call" in str(self.logged.call_args_list))
            executor.stop(0)
        self.assertEqual(job.outcome(20).result, "fallback")

    def test_a_signal_frees_the_resources_of_a_thread_that_was_given_up_only_with_its_process(self) -> None:
        source = """import asyncio, contextlib
reelhost.protocol.executor.LAST_GRACE = 0.1
@executor.task("hangs")
async def hangs(args, job):
    with contextlib.suppress(asyncio.TimeoutError):
        await asyncio.wait_for(asyncio.to_thread(time.sleep, 600), 1)
    return "fallback"
"""
        stops = self.log().count("INFO stopped")
        executor = self.start_executor(source)
        self.addCleanup(executor.kill)
        self.assertEqual(self.client().enqueue("hangs", timeout=600, exclusive=True).outcome(60).result, "fallback")
        following = self.submit(lambda args, job: "next")
        self.signal_twice(executor)
        until(lambda: self.log().count("INFO stopped") > stops)
        self.assertRaises(TimeoutError, following.outcome, 0.5)
        self.end(executor, signal.SIGKILL)
        self.assertEqual(following.outcome(60).result, "next")

    def test_a_stop_shortens_the_wait_for_a_program_that_ignores_sigterm(self) -> None:
        mock.patch("reelhost.command.KILL_AFTER", 600).start()
        mock.patch("reelhost.command.KILL_AFTER_STOPPING", 0).start()
        file = self.folder / self.id()
        script = 'trap \'touch "$0.term"\' TERM; touch "$0"; while [ -e "$0" ]; do sleep 0.02; done'
        self.addCleanup(file.unlink, missing_ok=True)

        async def handler(args: Any, job: Job) -> None:
            asyncio.get_running_loop().run_in_executor(None, job.run, ["sh", "-c", script, file])
            await asyncio.to_thread(until, file.exists)
            raise TaskError("odd", "its own cause")

        executor = Executor(self.socket, keep_output=False)
        executor.task(self.id())(handler)
        with executor:
            job = self.client().enqueue(self.id(), timeout=600)
            until(Path(f"{file}.term").exists)
            executor.stop(0)
        self.assertIn("its own cause", str(job.outcome(20).error))

    def test_a_stop_keeps_the_cause_of_a_failure_that_waits_for_a_thread(self) -> None:
        async def handler(args: Any, job: Job) -> None:
            raise TaskError("odd", await self.leave_thread(args, job))

        executor = Executor(self.socket, keep_output=False)
        executor.task(self.id())(handler)
        mock.patch("reelhost.job_work.THREAD_GRACE", 600).start()
        self.addCleanup(self.release.set)
        with executor:
            job = self.client().enqueue(self.id(), timeout=600)
            until(lambda: "waits for a call" in str(self.logged.call_args_list))
            executor.stop(0)
        self.assertIn("started", str(job.outcome(20).error))

    def test_a_handler_that_stops_its_executor_still_delivers_its_result(self) -> None:
        for task, kind in (("renew", "def"), ("renew-async", "async def")):
            with self.subTest(kind):
                job, following = (self.client().enqueue(task, timeout=600, exclusive=True) for _ in range(2))
                source = f"@executor.task({task!r})\n{kind} renew(args, job): executor.stop(600); return os.getpid()"
                for each in (job, following):
                    executor = self.start_executor(source)
                    self.assertEqual(each.outcome(60).result, executor.pid)
                    self.assertEqual(executor.wait(60), 0)


if __name__ == "__main__":
    unittest.main()

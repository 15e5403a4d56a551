"""Clients that follow jobs at the real broker."""

import asyncio
import queue
import signal
import unittest

from real_broker import BrokerCase, code_of, until

import reelhost


class Following(BrokerCase):
    def start_stages(self) -> tuple[str, queue.SimpleQueue[str | None]]:
        """Starts a job that has reported the stage `first`. It reports each stage that is put, and ends at None."""
        stages: queue.SimpleQueue[str | None] = queue.SimpleQueue()
        executor = reelhost.Executor(self.socket)

        @executor.task("stages")
        def report(args, job):
            while (stage := stages.get()) is not None:
                job.progress(stage)

        executor.__enter__()
        self.addCleanup(executor.__exit__, None, None, None)
        self.addCleanup(stages.put, None)
        stages.put("first")
        client = self.client()
        job_id = client.enqueue("stages", timeout=60).id
        until(lambda: "progress" in client.inspect("job", job_id)[0])
        return job_id, stages

    def test_each_stream_begins_with_the_latest_report_and_then_skips_none(self) -> None:
        job_id, stages = self.start_stages()
        client = self.client()
        early = client.job(job_id).progress()
        self.assertEqual(next(early)["stage"], "first")
        stages.put("second")
        self.assertEqual(next(early)["stage"], "second")
        late = client.job(job_id).progress()
        self.assertEqual(next(late)["stage"], "second")
        stages.put(None)
        self.assertEqual([list(early), list(late)], [[], []])

    def test_what_a_closed_loop_has_abandoned_disturbs_nobody(self) -> None:
        job_id, stages = self.start_stages()
        client = reelhost.AsyncClient(self.socket)
        self.addCleanup(lambda: asyncio.run(client.close()))

        async def abandon():
            job = await client.job(job_id)
            stream = job.progress()
            self.assertEqual((await anext(stream))["stage"], "first")
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(job.outcome(), 0.01)
            client.status(job_id)
            return stream

        async def finish():
            job = await client.job(job_id)
            stages.put("second")
            async for progress in job.progress():
                if progress["stage"] == "second":
                    stages.put(None)
            return (await job.outcome()).state

        with self.assertNoLogs(level="ERROR"):
            asyncio.run(abandon())
            # Unlike `asyncio.run`, this leaves the stream open.
            loop = asyncio.new_event_loop()
            stream = loop.run_until_complete(abandon())
            loop.close()
            self.assertEqual(asyncio.run(asyncio.wait_for(finish(), 20)), "completed")
            asyncio.run(client.close())
        del stream

    def test_a_malformed_id_fails_only_its_own_job(self) -> None:
        client = self.client()
        job = client.enqueue("unserved", timeout=60)
        self.assertEqual(code_of(lambda: client.job(job.id[:8]).outcome(20)), "not_found")
        self.end(BrokerCase.broker, signal.SIGTERM)
        # The next connection renews all watches at once.
        short = client.job(job.id[:8])
        self.start_broker()
        self.assertEqual(code_of(lambda: short.outcome(20)), "not_found")
        job.cancel()
        self.assertEqual(job.outcome(20).state, "cancelled")


if __name__ == "__main__":
    unittest.main()

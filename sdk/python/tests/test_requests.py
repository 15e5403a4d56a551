"""Large requests, the futures of `AsyncClient`, and what a whole task learns of a gateway's session."""

import asyncio
import unittest

from real_broker import BrokerCase, code_of

from reelhost import AsyncClient, BrokerError
from reelhost.client import job_id_of


class Requests(BrokerCase):
    # [sdk:oversized]
    def test_an_oversized_request_fails_alone_and_keeps_the_connection(self) -> None:
        client = self.client()
        with self.assertNoLogs("reelhost", "WARNING"):
            self.assertEqual(code_of(lambda: client.enqueue("t", {"x": "ä" * 4_500_000}, timeout=9)), "frame_too_large")
            self.assertEqual(client.status(client.enqueue("t", timeout=9, delay=600).id)["task"], "t")

    def test_an_async_request_is_sent_at_once_and_serves_as_a_future_or_a_coroutine(self) -> None:
        async def main() -> None:
            async with AsyncClient(self.socket) as client:
                client.enqueue("forgotten", id="a", timeout=9)
                job = await asyncio.create_task(client.enqueue("t", timeout=9))
                requests = [client.status(job.id), client.status(job_id_of("a"))]
                done, _ = await asyncio.wait(requests)
                self.assertEqual(done, set(requests))
                self.assertEqual([info["task"] for info in await asyncio.gather(*requests)], ["t", "forgotten"])
                tasks = {request: asyncio.create_task(request) for request in [client.status(job.id)]}
                self.assertEqual((await tasks.popitem()[1])["id"], job.id)
                with self.assertRaises(BrokerError):
                    await asyncio.create_task(client.status("1" * 32))
                task = asyncio.create_task(client.enqueue("t", timeout=9))
                task.cancel()
                with self.assertRaises(asyncio.CancelledError):
                    await task
                self.assertEqual((await asyncio.wait_for(client.status(job.id), 60))["id"], job.id)

        with self.assertNoLogs(level="ERROR"):
            asyncio.run(main())

    def test_a_task_that_serves_a_whole_job_type_gets_the_spec(self) -> None:
        client, task = self.client(), "reelbolt.text.v1"
        self.start_executor(f"executor.task({task!r})(lambda args, job: job.spec)")
        client.open_session("s", task)
        job = client.enqueue(task, {"op": "a", "args": {}, "session": {"spec": {"a": 1}}}, timeout=60, session="s")
        self.assertEqual(job.outcome(60).result, {"a": 1})


if __name__ == "__main__":
    unittest.main()

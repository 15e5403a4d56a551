"""A client finds its jobs, and reads their output."""

import asyncio
import os
import unittest
import uuid
from unittest import mock

from real_broker import BrokerCase, code_of

import reelhost


class Reads(BrokerCase):
    def test_job_finds_a_job_by_its_name_or_by_its_id(self) -> None:
        maker = self.client()
        for name in ("order-7", "ключ", uuid.uuid4().hex):
            made = maker.enqueue("unserved", timeout=60, id=name)
            self.assertEqual([self.client().job(word).id for word in (name, made.id)], [made.id, made.id])
            self.assertEqual(maker.job(name).id, made.id)
            self.client().job(name).cancel()
            self.assertEqual(self.client().job(name).outcome(60).state, "cancelled")
        for unknown in ("order-8", uuid.uuid4().hex):
            self.assertEqual(code_of(maker.job(unknown).outcome), "not_found")
        self.assertEqual(maker.job(unknown).id, unknown)

    def test_two_calls_at_once_find_a_name_that_looks_like_an_id(self) -> None:
        name = uuid.uuid4().hex
        made = self.client().enqueue("unserved", timeout=60, id=name)

        async def main() -> list[str]:
            async with reelhost.AsyncClient(self.socket) as client:
                return [job.id for job in await asyncio.gather(client.job(name), client.job(name))]

        self.assertEqual(asyncio.run(main()), [made.id, made.id])

    def test_job_does_not_wait_for_a_broker_that_is_away(self) -> None:
        name, unknown = uuid.uuid4().hex, uuid.uuid4().hex
        made = self.client().enqueue("unserved", timeout=60, id=name)
        made.cancel()
        link = self.folder / "later"
        # A request that waited for the first connection would outlast this test.
        with mock.patch("reelhost.protocol.client.CONNECT_WITHIN", 3600), reelhost.Client(str(link)) as client:
            with mock.patch("reelhost.client_requests.REPLY_WITHIN", 3600):
                by_id, by_name, missing = map(client.job, (made.id, name, unknown))
            os.link(self.socket, link)
            self.assertEqual([job.outcome(60).state for job in (by_id, by_name)], ["cancelled"] * 2)
            self.assertEqual(code_of(lambda: missing.outcome(60)), "not_found")
            self.assertEqual([by_id.id, by_name.id, missing.id], [made.id, made.id, unknown])

    def test_the_id_of_a_job_finds_it_although_another_job_has_that_name(self) -> None:
        maker = self.client()
        first = maker.enqueue("unserved", timeout=60)
        maker.enqueue("unserved", timeout=60, id=first.id)
        self.assertEqual([client.job(first.id).id for client in (maker, self.client())], [first.id, first.id])

    def test_jobs_lists_by_state_task_and_queue_in_pages(self) -> None:
        client = self.client()
        ids = [client.enqueue(task, timeout=60, queue=queue).id for task, queue in ("ax", "ax", "ax", "ay", "bx")]
        client.cancel(ids[1])
        first = client.jobs(task="a", queue="x", limit=2)
        jobs, cursor = client.jobs(task="a", queue="x", limit=2, cursor=first.next_cursor)
        self.assertEqual(([job["id"] for job in first.jobs + jobs], cursor), (ids[2::-1], None))
        self.assertEqual([job["id"] for job in client.jobs(state="cancelled", queue="x").jobs], [ids[1]])
        self.assertEqual(code_of(lambda: client.jobs(state="done")), "invalid_inspect")

        async def main() -> list[str]:
            async with reelhost.AsyncClient(self.socket) as other:
                return [job["id"] for job in (await other.jobs(task="b")).jobs]

        self.assertEqual(asyncio.run(main()), [ids[4]])

    def test_jobs_of_a_final_state_come_once_although_they_are_retried_meanwhile(self) -> None:
        client = self.client()
        ids = [client.enqueue("again", timeout=60).id for _ in range(5)]
        for id in ids:
            client.cancel(id)
        listed, cursor = [], None
        while len(listed) <= len(ids):
            jobs, cursor = client.jobs(state="cancelled", task="again", limit=2, cursor=cursor)
            for job in jobs:
                listed.append(job["id"])
                client.retry(job["id"])
                client.cancel(job["id"])
            if cursor is None:
                break
        self.assertEqual(listed, ids[::-1])

    def test_output_has_what_a_handler_has_logged_up_to_its_end(self) -> None:
        executor = reelhost.Executor(self.socket)

        @executor.task("talk")
        def talk(args, job):
            job.log.warning("héllo")

        with executor:
            parts = list(self.client().enqueue("talk", timeout=60).output())
        self.assertEqual(parts[0], reelhost.OutputRun(1, 1))
        self.assertEqual(b"".join(part.data for part in parts[1:]).decode(), "warning: héllo\n")
        self.assertEqual(code_of(lambda: list(self.client().job("unknown").output())), "not_found")


if __name__ == "__main__":
    unittest.main()

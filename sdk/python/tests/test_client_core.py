"""The client's side of the protocol, without sockets, threads or clocks."""

import unittest

from scripted import Broker

from reelhost.protocol import ClientCore, Progress, Reply, Settled, Unfollowed

JOB = "9b120abf30861b8423b982580ee5216b"


def client() -> tuple[ClientCore, Broker]:
    core = ClientCore(runtime_id="client")
    return core, Broker(core)


class Requests(unittest.TestCase):
    def test_a_request_waits_for_the_broker_and_is_sent_again_after_a_cut(self) -> None:
        core, broker = client()
        number = core.ask("status", {"job_id": JOB}, 0.0, wait=30)
        for _ in range(3):
            broker.connect()
            (request,) = broker.sent()
            broker.cut()
        self.assertEqual(broker.happened(), [])
        broker.connect()
        broker.send("status", broker.sent()[0]["request_id"], status="completed")
        (reply,) = broker.happened()
        self.assertEqual((reply.request, reply.message.fields["status"], reply.error), (number, "completed", None))
        self.assertEqual(request["job_id"], JOB)

    def test_what_must_not_be_repeated_has_an_unknown_outcome(self) -> None:
        core, broker = client()
        broker.connect()
        core.ask("odd", {}, 0.0, wait=30, repeatable=False)
        broker.cut()
        (reply,) = broker.happened()
        self.assertEqual(reply.error.code, "unknown_outcome")

    def test_a_request_without_a_broker_fails_after_5_s_with_the_reason_and_later_after_its_own_time(self) -> None:
        core, broker = client()
        core.ask("status", {}, 0.0, wait=30)
        broker.wait(5.0)
        self.assertEqual([reply.error.code for reply in broker.happened()], ["request_timeout"])
        core.ask("status", {}, broker.now, wait=30)
        broker.connect()
        broker.wait(29.9)
        self.assertEqual(broker.happened(), [])
        broker.wait(0.1)
        self.assertEqual([reply.error.code for reply in broker.happened()], ["request_timeout"])

    def test_at_most_64_requests_wait_and_one_place_stays_free_for_quick_replies(self) -> None:
        core, broker = client()
        broker.connect()
        for _ in range(70):
            core.ask("cancel", {}, 0.0, wait=30, patient=True)
        self.assertEqual(len(broker.sent()), 63)
        core.ask("status", {}, 0.0, wait=30)
        core.ask("status", {}, 0.0, wait=30)
        (status,) = broker.sent()
        broker.send("status", status["request_id"])
        self.assertEqual(broker.types(), ["status"])

    def test_a_plain_tay_broker_is_not_asked_for_what_it_does_not_know(self) -> None:
        core, broker = client()
        core.ask("open_session", {}, 0.0, wait=30, extended=True)
        broker.connect(extension=False)
        self.assertEqual([reply.error.code for reply in broker.happened()], ["not_supported"])
        self.assertEqual(broker.sent(), [])

    def test_the_end_of_a_client_ends_all_that_waits(self) -> None:
        core, broker = client()
        core.ask("status", {}, 0.0, wait=30)
        core.follow(JOB, 0.0)
        core.end()
        core.ask("status", {}, 0.0, wait=30)
        codes = [event.error.code for event in broker.happened()]
        self.assertEqual(codes, ["client_closed"] * 3)


class LargeRequests(unittest.TestCase):
    def test_the_frame_limit_is_exact(self) -> None:
        core, broker = client()
        broker.connect()
        core.ask("enqueue", {"args": ""}, 0.0, wait=30, job_id=JOB)
        room = core.terms.max_frame_bytes - (len(core.outgoing) - 4)
        over = core.ask("enqueue", {"args": "x" * (room + 1)}, 0.0, wait=30, job_id=JOB)
        core.ask("enqueue", {"args": "x" * room}, 0.0, wait=30, job_id=JOB)
        self.assertEqual([(one.request, one.error.code) for one in broker.happened()], [(over, "frame_too_large")])
        self.assertEqual([len(request["args"]) for request in broker.sent()], [0, room])

    def queue(self) -> tuple[ClientCore, Broker]:
        core, broker = client()
        broker.connect()
        for number in range(4):
            core.ask("enqueue", {"args": "x" * 600_000}, 0.0, wait=30, job_id=f"{number:032x}")
        return core, broker

    def test_they_leave_one_by_one_and_time_out_only_when_the_broker_stops_replying(self) -> None:
        _, broker = self.queue()
        for _ in range(2):
            (request,) = broker.sent()
            broker.wait(25)
            broker.send("enqueued", request["request_id"])
        broker.wait(29)
        self.assertEqual([reply.error for reply in broker.happened()], [None, None])
        broker.wait(1)
        self.assertEqual([reply.error.code for reply in broker.happened()], ["request_timeout"] * 2)

    def test_they_all_leave_when_the_client_closes(self) -> None:
        core, broker = self.queue()
        core.end()
        self.assertEqual(broker.types(), ["enqueue"] * 4)

    def test_the_question_about_a_job_does_not_overtake_it(self) -> None:
        core, broker = self.queue()
        core.follow(f"{3:032x}", 0.0)
        self.assertEqual(broker.types(), ["enqueue"] * 4 + ["watch"])

    def test_a_cancel_overtakes_them_but_not_its_own_job(self) -> None:
        core, broker = self.queue()
        core.ask("cancel", {"job_id": f"{1:032x}"}, 0.0, wait=30)
        core.ask("cancel", {"job_id": JOB}, 0.0, wait=30)
        first, cancel = broker.sent()
        self.assertEqual(cancel["job_id"], JOB)
        broker.send("enqueued", first["request_id"])
        self.assertEqual(broker.types(), ["enqueue", "cancel"])


class OtherJobs(unittest.TestCase):
    # [sdk:own-reply]
    def test_a_reply_about_another_job_fails_its_request_unless_that_is_a_step(self) -> None:
        other = "1" * 32
        for type, fields, named, code in (
            ("enqueue", {}, {"job_id": other}, "protocol_violation"),
            ("status", {"job_id": JOB}, {"job": {"id": other}}, "protocol_violation"),
            ("status", {"job_id": JOB.upper()}, {"job": {"id": JOB}}, None),
            ("enqueue", {"options": {"step": "a"}}, {"job_id": other}, None),
        ):
            core, broker = client()
            broker.connect()
            core.ask(type, fields, 0.0, wait=30, job_id=JOB if type == "enqueue" else None)
            broker.send("enqueued" if type == "enqueue" else type, broker.sent()[0]["request_id"], **named)
            (reply,) = broker.happened()
            self.assertEqual(reply.error and reply.error.code, code)

    def test_a_polled_result_of_another_job_is_no_outcome(self) -> None:
        core, broker = client()
        broker.connect(extension=False)
        core.follow(JOB, 0.0)
        broker.wait(1)
        broker.send("result", broker.sent()[0]["request_id"], job_id="1" * 32, result=1)
        self.assertEqual([event.error.code for event in broker.happened()], ["protocol_violation"])


class Outcomes(unittest.TestCase):
    def enqueue(self, broker: Broker, core: ClientCore) -> str:
        core.ask("enqueue", {"task": "t"}, broker.now, wait=30, job_id=JOB)
        return str(broker.sent()[0]["request_id"])

    def test_a_job_is_followed_over_connections_until_it_has_ended(self) -> None:
        core, broker = client()
        broker.connect()
        broker.send("enqueued", self.enqueue(broker, core), job={"task": "t", "state": "executing"})
        broker.cut()
        broker.connect()
        (watch,) = broker.sent()
        self.assertEqual((watch["type"], watch["job_ids"]), ("watch", [JOB]))
        broker.send("job_progress", job_id=JOB, progress={"stage": "x"})
        broker.send("job_settled", job_id=JOB, state="completed", result={"n": 1})
        self.assertEqual(broker.happened()[1:], [Progress(JOB, {"stage": "x"}), Settled(JOB, "completed", '{"n":1}')])
        broker.cut()
        broker.connect()
        self.assertEqual(broker.sent(), [])

    def test_an_outcome_that_comes_before_the_reply_is_not_asked_for_again(self) -> None:
        core, broker = client()
        broker.connect()
        request = self.enqueue(broker, core)
        broker.send("job_settled", job_id=JOB, state="completed", result=1)
        broker.send("enqueued", request, job={"task": "t", "state": "completed"})
        self.assertEqual([type(event) for event in broker.happened()], [Settled, Reply])
        broker.cut()
        broker.connect()
        self.assertEqual(broker.sent(), [])

    def test_a_job_that_the_broker_does_not_know_has_no_outcome(self) -> None:
        core, broker = client()
        broker.connect()
        core.follow(JOB, 0.0)
        broker.send("watching", broker.sent()[0]["request_id"], job_ids=[], unknown=[JOB])
        (event,) = broker.happened()
        self.assertIsInstance(event, Unfollowed)
        self.assertEqual(event.error.code, "not_found")

    def test_a_plain_tay_broker_is_asked_until_the_job_has_ended(self) -> None:
        ends = {"task_failed": "discarded", "task_cancelled": "cancelled", "job_cancelled": "cancelled"}
        for code, state in (*ends.items(), (None, "completed")):
            core, broker = client()
            broker.connect(extension=False)
            broker.send("enqueued", self.enqueue(broker, core), job={"task": "t", "state": "available"})
            for _ in range(3):
                broker.wait(1.0)
                broker.send("error", broker.sent()[0]["request_id"], error={"code": "result_not_ready"})
            broker.wait(1.0)
            request = broker.sent()[0]["request_id"]
            if code is None:
                broker.send("result", request, result=1.5)
            else:
                broker.send("error", request, error={"code": code, "error": {"type": "Odd"}})
            settled = broker.happened()[-1]
            self.assertEqual((settled.state, settled.result), (state, "null" if code else "1.5"))

    def test_a_job_that_nobody_serves_is_named(self) -> None:
        for served, says in (("other", ["no executor takes jobs of t now (see: reelhost status)"]), ("t", [])):
            core, broker = client()
            broker.connect()
            broker.send("enqueued", self.enqueue(broker, core), job={"task": "t", "state": "available"})
            broker.wait(2.0)
            (inspect,) = broker.sent()
            broker.send("inspected", inspect["request_id"], data=[{"tasks": {served: {}}}])
            broker.happened()
            self.assertEqual(broker.logs, says)


if __name__ == "__main__":
    unittest.main()

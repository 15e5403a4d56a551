"""The executor's side of the protocol, without sockets, threads or clocks."""

import json
import unittest
from typing import Any

from scripted import OK, executor

from reelhost.protocol import Abandoned, Cancel, Reason, Report, Run
from reelhost.protocol.wire import write_json

BUG = Report("failed", '{"type":"ValueError","message":"oops"}')


class Connections(unittest.TestCase):
    def test_it_introduces_itself_and_registers_its_tasks_on_every_connection(self) -> None:
        core, broker = executor(capacity=3, tasks=["b", "a"])
        for _ in range(3):
            hello = broker.connect()
            self.assertEqual([hello[name] for name in ("mode", "runtime_id", "max_concurrency", "pid", "resume")],
                             ["worker", "python-1", 3, 7, []])  # fmt: skip
            register = broker.sent()[0]
            self.assertEqual((register["tasks"], register["declarations"]), (["a", "b"], {"a": {}, "b": {}}))
            broker.send("tasks_registered", register["request_id"])
            self.assertEqual(core.phase, "up")
            broker.cut()

    def test_pauses_grow_until_a_connection_lasts_or_a_report_is_accepted(self) -> None:
        _, broker = executor()
        pauses = []
        for _ in range(9):
            broker.connect()
            broker.register()
            broker.cut()
            pauses.append(round(broker.wait(), 3))
        self.assertEqual(pauses[:4], [0.038, 0.075, 0.15, 0.3])
        self.assertEqual(pauses[-2:], [1.5, 1.5])
        broker.connect()
        broker.register()
        broker.order()
        broker.core.finished("e1", OK, broker.now)  # type: ignore[attr-defined]
        broker.send("accepted", broker.sent()[-1]["request_id"])
        broker.cut()
        self.assertAlmostEqual(broker.wait(), 0.0375)

    def test_a_handshake_that_does_not_end_is_given_up(self) -> None:
        core, broker = executor()
        core.opened(0.0)
        self.assertEqual(broker.wait(), 30.0)
        self.assertEqual(core.phase, "resting")

    def test_a_final_refusal_ends_it_and_a_passing_one_does_not(self) -> None:
        for code, phase in (("unavailable", "resting"), ("invalid_hello", "ended")):
            core, broker = executor()
            core.opened(0.0)
            broker.send("error", broker.sent()[0]["request_id"], error={"code": code, "message": "no"})
            self.assertEqual(core.phase, phase)

    def test_a_lost_broker_is_logged_once_a_minute(self) -> None:
        _, broker = executor()
        for _ in range(50):
            broker.cut()
            broker.wait()
        broker.happened()
        self.assertEqual(len(broker.logs), 1 + int(broker.now // 60))


class Jobs(unittest.TestCase):
    def test_a_job_runs_once_however_often_it_is_ordered(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        broker.order()
        self.assertEqual([type(event) for event in broker.happened()], [Run])
        self.assertEqual(broker.types(), ["started", "started"])
        core.finished("e1", OK, 0.0)
        broker.order()
        self.assertEqual(broker.types(), ["succeeded", "succeeded"])
        self.assertEqual(broker.happened(), [])

    def test_no_more_jobs_run_than_there_are_slots(self) -> None:
        core, broker = executor(capacity=2)
        broker.connect()
        broker.register()
        for number in (1, 2, 3):
            broker.order(number)
        self.assertEqual(len(broker.happened()), 2)
        core.finished("e2", OK, 0.0)
        (third,) = broker.happened()
        self.assertEqual(third.order.execution_id, "e3")

    def test_reports_survive_any_number_of_connections_until_they_are_accepted(self) -> None:
        core, broker = executor(capacity=2)
        broker.connect()
        broker.register()
        broker.order(1)
        broker.order(2)
        core.finished("e1", OK, 0.0)
        for _ in range(3):
            broker.cut()
            hello = broker.connect(wanted=["e1", "e2"])
            states = {entry["execution_id"]: entry["state"] for entry in hello["resume"]}
            self.assertEqual(states, {"e1": "finished", "e2": "running"})
            report, started = broker.register()
            self.assertEqual((report["result"], started["execution_id"]), ("done", "e2"))
        broker.send("accepted", report["request_id"])
        broker.cut()
        self.assertEqual(len(broker.connect(wanted=["e2"])["resume"]), 1)
        self.assertEqual([event for event in broker.happened() if isinstance(event, Cancel)], [])

    def test_what_the_broker_does_not_want_is_stopped_and_not_reported(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        broker.cut()
        broker.connect(wanted=[])
        self.assertEqual(broker.happened()[1:], [Cancel("e1", "cancel")])
        core.finished("e1", BUG, 0.0)
        self.assertEqual(broker.register(), [])

    def test_a_plain_tay_broker_runs_jobs_again_so_the_end_of_its_connection_stops_them(self) -> None:
        _, broker = executor()
        broker.connect(extension=False)
        self.assertNotIn("declarations", broker.sent()[0])
        broker.order()
        broker.cut()
        self.assertEqual(broker.happened()[1:], [Cancel("e1", "cancel")])
        self.assertEqual(broker.connect(extension=False)["resume"], [])

    def test_an_unknown_task_is_refused_without_started(self) -> None:
        _, broker = executor()
        broker.connect()
        broker.register()
        broker.order(task="other")
        (refusal,) = broker.sent()
        self.assertEqual(refusal["error"]["type"], "TaskNotRegistered")

    def test_a_report_that_ends_the_connection_is_replaced_after_two_tries(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        core.finished("e1", OK, 0.0)
        for _ in range(2):
            core.received(_farewell("malformed_json", "byte 7 is wrong"), broker.now)
            broker.connect(wanted=["e1"])
            (report,) = broker.register()
        self.assertEqual((report["type"], report["error"]["type"]), ("failed", "result_invalid"))
        self.assertIn("byte 7 is wrong", report["error"]["message"])

    def test_a_refused_report_is_forgotten_repeated_or_replaced(self) -> None:
        for code, then in (
            ("unknown_execution", []),
            ("too_many_requests", ["succeeded"]),
            ("invalid_failure", ["failed"]),
        ):
            core, broker = executor()
            broker.connect()
            broker.register()
            broker.order()
            core.finished("e1", OK, 0.0)
            broker.send("error", broker.sent()[-1]["request_id"], error={"code": code})
            broker.wait(1.5)
            self.assertEqual(broker.types(), then, code)

    # [sdk:progress]
    def test_progress_is_sent_ten_times_a_second_and_the_last_one_always(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        broker.sent()
        for percent in range(100):
            core.progress("e1", {"stage": "x", "percent": percent}, broker.now)
            broker.wait(0.01)
        core.progress("e1", {"stage": "x", "percent": 100}, broker.now)
        core.finished("e1", OK, broker.now)
        *progress, report = broker.sent()
        self.assertEqual(report["type"], "succeeded")
        self.assertIn(len(progress), (11, 12))
        self.assertEqual(progress[-1]["progress"]["percent"], 100)


class Ends(unittest.TestCase):
    def test_a_cancel_has_the_reason_of_the_broker_and_the_report_says_so(self) -> None:
        cases: list[tuple[str | None, Reason, str]] = [
            (None, "cancel", "cancelled"),
            ("cancel", "cancel", "cancelled"),
            ("timeout", "timeout", "timeout"),
            ("session_closed", "session_closed", "cancelled"),
            ("something new", "cancel", "cancelled"),
        ]
        for given, reason, type in cases:
            core, broker = executor()
            broker.connect()
            broker.register()
            broker.order()
            broker.send("cancel_execution", execution_id="e1", reservation_id="r1", reason=given)
            self.assertEqual(broker.happened()[-1], Cancel("e1", reason))
            core.finished("e1", BUG, 0.0)
            error = broker.sent()[-1]["error"]
            self.assertEqual((error["type"], error["cancelled"]), (type, True))

    def test_a_job_that_ends_well_despite_its_cancel_has_succeeded(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        broker.send("cancel_execution", execution_id="e1", reservation_id="r1")
        core.finished("e1", OK, 0.0)
        self.assertEqual(broker.types()[-1], "succeeded")

    def test_a_job_that_ignores_its_timeout_is_reported_named_and_gives_up_its_slot(self) -> None:
        _, broker = executor()
        broker.connect()
        broker.register()
        broker.order(1, timeout_ms=3_000)
        broker.happened()
        broker.wait(3.0)
        self.assertEqual(broker.happened(), [Cancel("e1", "timeout")])
        broker.wait(9.95)
        broker.order(2)
        broker.wait(0.05)
        abandoned, run = broker.happened()
        self.assertIsInstance(abandoned, Abandoned)
        self.assertEqual(run.order.execution_id, "e2")
        report = next(message for message in broker.sent() if message["type"] == "failed")
        self.assertIn("did not end within 10 s", report["error"]["message"])

    def test_orders_that_wait_100_ms_for_a_slot_go_back_the_latest_first(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        for number in range(1, 5):
            broker.order(number)
        broker.sent()
        broker.wait(0.09)
        core.finished("e1", OK, broker.now)
        self.assertEqual(broker.types(), ["succeeded", "started"])
        broker.wait(0.02)
        back = broker.sent()
        self.assertEqual([message["execution_id"] for message in back], ["e4", "e3"])
        self.assertEqual(back[0]["error"], {"type": "ServerError", "message": "executor capacity exceeded"})
        broker.wait(1.0)
        self.assertEqual(broker.sent(), [])

    def test_orders_that_the_broker_believes_to_run_wait_on_after_a_reconnect(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order(1)
        broker.order(2)
        broker.cut()
        broker.connect(wanted=["e1", "e2"])
        broker.register()
        broker.wait(1.0)
        self.assertEqual(broker.sent(), [])
        core.finished("e1", OK, broker.now)
        self.assertEqual(broker.types(), ["succeeded", "started"])

    def test_a_stop_takes_no_more_jobs_and_lets_go_what_it_cannot_finish(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order(1)
        broker.order(2)
        broker.sent()
        core.stop(broker.now)
        broker.order(3)
        withdrawn, refused = broker.sent()
        self.assertEqual((withdrawn["type"], withdrawn["tasks"]), ("unregister_tasks", ["task"]))
        self.assertEqual((refused["execution_id"], refused["error"]["type"]), ("e3", "TaskNotRegistered"))
        broker.send("accepted", refused["request_id"])
        broker.wait(9.9)
        self.assertEqual([type(event) for event in broker.happened()], [Run])
        (never_begun,) = broker.sent()
        self.assertEqual((never_begun["execution_id"], never_begun["error"]["type"]), ("e2", "ServerError"))
        broker.wait(0.1)
        self.assertEqual(broker.happened(), [Cancel("e1", "stopping")])
        core.finished("e1", BUG, broker.now)
        (interrupted,) = broker.sent()
        self.assertEqual((interrupted["execution_id"], interrupted["type"]), ("e1", "interrupted"))
        for report in (never_begun, interrupted):
            broker.send("accepted", report["request_id"])
        self.assertEqual(core.phase, "ended")

    def test_a_stop_ends_at_once_when_there_is_nothing_to_do(self) -> None:
        for connected in (False, True):
            core, broker = executor()
            if connected:
                broker.connect()
                broker.register()
            core.stop(broker.now)
            self.assertEqual(core.phase, "ended")

    def test_a_stop_takes_less_than_15_s_whatever_happens(self) -> None:
        core, broker = executor()
        broker.connect()
        broker.register()
        broker.order()
        broker.cut()
        core.stop(broker.now)
        began = broker.now
        while core.phase != "ended":
            broker.wait()
        self.assertEqual(broker.now - began, 14.0)
        broker.happened()
        self.assertIn("1 jobs whose reports", broker.logs[-1])

    def test_a_stop_at_a_plain_tay_broker_just_disconnects(self) -> None:
        core, broker = executor()
        broker.connect(extension=False)
        broker.register()
        broker.order()
        core.stop(broker.now, grace=0.0)
        core.finished("e1", BUG, broker.now)
        self.assertEqual(broker.types(), ["started", "unregister_tasks"])
        self.assertEqual(core.phase, "ended")


def _farewell(code: str, message: str) -> bytes:
    payload = write_json({"version": 1, "type": "error", "error": {"code": code, "message": message}}).encode()
    assert json.loads(payload)
    return len(payload).to_bytes(4, "big") + payload


class LargeResults(unittest.TestCase):
    def test_a_pong_waits_only_for_the_one_that_is_being_written(self) -> None:
        core, broker = executor(3)
        broker.connect()
        broker.register()
        for number in range(3):
            broker.order(number)
        broker.sent()
        for number in range(3):
            core.finished(f"e{number}", Report("succeeded", f'"{"x" * 100_000}"'), 0.0)
        written = b""
        for count in (10, 150_000):
            written += core.outgoing[:count]
            del core.outgoing[:count]
            broker.send("ping", ping_id="p")
        core.outgoing[:0] = written
        self.assertEqual(broker.types(), ["succeeded", "pong", "succeeded", "pong", "succeeded"])


class WorkAfterTheOutcome(unittest.TestCase):
    def decide(self, report: Report, exclusive: bool = False, **terms: Any) -> None:
        self.core, self.broker = executor()
        self.broker.connect(**terms)
        self.broker.register()
        self.broker.order(exclusive=exclusive)
        self.broker.sent()
        self.broker.happened()
        self.core.decided("e1", report)

    def accept_all(self) -> list[str]:
        sent = self.broker.sent()
        for message in sent:
            self.broker.send("accepted", message["request_id"])
        return [message["type"] + " working" * ("working" in message) for message in sent]

    def test_the_outcome_is_repeated_after_a_reconnect_and_at_the_end_of_the_work(self) -> None:
        self.decide(OK, accepts_working=True)
        self.assertEqual(self.accept_all(), ["succeeded working"])
        self.broker.cut()
        self.assertEqual(self.broker.connect(wanted=["e1"], accepts_working=True)["resume"][0]["state"], "running")
        self.assertEqual([message["working"] for message in self.broker.register()], [True])
        self.core.finished("e1", OK, self.broker.now)
        self.assertEqual(self.accept_all(), ["succeeded"])

    def test_tay_and_an_older_broker_get_one_report_at_once_and_the_slot_stays_taken(self) -> None:
        for extension in (False, True):
            self.decide(BUG, extension=extension)
            self.broker.order(2)
            self.assertEqual(self.accept_all(), ["failed"])
            self.core.finished("e1", BUG, self.broker.now)
            self.assertEqual(self.accept_all(), ["started"])

    def test_work_that_ends_before_the_reply_adds_no_report(self) -> None:
        self.decide(OK, extension=False)
        self.core.finished("e1", OK, self.broker.now)
        self.assertEqual(self.accept_all(), ["succeeded"])

    def test_a_job_from_tay_does_not_time_out_behind_such_work(self) -> None:
        self.decide(OK, extension=False)
        self.accept_all()
        self.broker.order(2, timeout_ms=10_000)
        self.broker.wait(5)
        self.assertEqual(self.accept_all(), ["started"])

    def test_an_older_broker_gets_the_outcome_of_a_holder_at_the_end_of_its_work_or_at_a_stop(self) -> None:
        for stops in (False, True):
            self.decide(BUG, exclusive=True)
            self.assertEqual(self.accept_all(), [])
            if stops:
                self.core.stop(self.broker.now, 0)
                self.broker.wait(3)
            else:
                self.core.finished("e1", BUG, self.broker.now)
            self.assertEqual(self.broker.sent()[-1]["error"]["message"], "oops")

    def test_the_work_of_a_failed_holder_is_cancelled_at_the_timeout_and_keeps_the_resources(self) -> None:
        self.decide(BUG, exclusive=True, accepts_working=True)
        self.broker.wait(600)
        self.assertEqual([type(event).__name__ for event in self.broker.happened()], ["Cancel", "Stuck"])
        self.assertEqual(self.accept_all(), ["failed working"])


if __name__ == "__main__":
    unittest.main()

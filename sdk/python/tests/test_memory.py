"""What a handler has allocated is free after its job, without a garbage collection. It may fill a GPU."""

import asyncio
import gc
import logging
import unittest
import weakref

from real_broker import BrokerCase, until

from reelhost import Executor, TaskError


class Tensor:
    pass


class Memory(BrokerCase):
    def setUp(self):
        self.tensors = weakref.WeakSet()
        gc.disable()
        self.addCleanup(gc.enable)
        logging.getLogger("reelhost").addHandler(logging.NullHandler())

    def allocate(self):
        tensor = Tensor()
        self.tensors.add(tensor)
        return tensor

    def infer(self, tensor):
        raise MemoryError("out of memory")

    def submit(self, handler):
        executor = Executor(self.socket)
        executor.task(self.id())(handler)
        executor.start()
        self.addCleanup(executor.stop)
        return self.client().enqueue(self.id(), timeout=600)

    def assert_freed(self, handler):
        self.assertIn("out of memory", self.submit(handler).outcome(60).error.message)
        until(lambda: not self.tensors)

    def test_after_a_failed_function(self):
        self.assert_freed(lambda args, job: self.infer(self.allocate()))

    def test_after_a_failed_coroutine(self):
        async def handler(args, job):
            tensor = self.allocate()
            await asyncio.sleep(0.01)
            self.infer(tensor)

        self.assert_freed(handler)

    def test_after_an_error_with_a_cause(self):
        async def handler(args, job):
            try:
                self.infer(self.allocate())
            except MemoryError as error:
                raise TaskError("too_large", str(error)) from error

        self.assert_freed(handler)

    def test_after_a_failure_in_a_thread(self):
        async def handler(args, job):
            await asyncio.to_thread(self.infer, self.allocate())

        self.assert_freed(handler)

    def test_after_a_cancel(self):
        async def handler(args, job):
            tensor = self.allocate()
            await asyncio.sleep(600)
            self.infer(tensor)

        job = self.submit(handler)
        until(lambda: len(self.tensors))
        job.cancel()
        until(lambda: not self.tensors)

    def test_a_generator_in_the_traceback_goes_on_and_a_kept_error_keeps_its_traceback(self):
        def results():
            try:
                self.infer(None)
            except MemoryError as error:
                yield error
            yield "next"

        stream = results()
        kept = next(stream)

        async def handler(args, job):
            raise kept

        self.assertEqual(self.submit(handler).outcome(60).error.type, "MemoryError")
        self.assertEqual(next(stream), "next")
        self.assertIsNotNone(kept.__traceback__)


if __name__ == "__main__":
    unittest.main()

"""Clients that follow jobs at the real broker."""

import signal
import unittest

from real_broker import BrokerCase, code_of


class Following(BrokerCase):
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

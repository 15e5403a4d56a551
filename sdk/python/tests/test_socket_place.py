import os
import socket
import tempfile
import unittest

from reelhost.socket_place import connect


class SharedSocket(unittest.TestCase):
    def test_the_owner_dials_the_private_twin(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        path = folder.name + "/tay.sock"
        for name in (path, path + ".me"):
            listener = socket.socket(socket.AF_UNIX)
            self.addCleanup(listener.close)
            listener.bind(name)
            listener.listen()
        for mode, wanted in ((0o600, path), (0o660, path + ".me")):
            os.chmod(path, mode)
            with connect(path) as link:
                self.assertEqual(link.getpeername(), wanted)


if __name__ == "__main__":
    unittest.main()

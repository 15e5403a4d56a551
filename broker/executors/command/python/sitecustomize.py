"""Makes the Python of a reelhost job print line by line, so that `reelhost follow` shows its output at once.

PYTHONUNBUFFERED would do that too, but an unbuffered Python drops the rest of a write that a pause interrupts.
Every Python that a task starts runs this file, so its syntax must suit all versions.
"""

import os
import stat
import sys

for stream in (sys.stdout, sys.stderr):
    # A closed stream is None, and a Python before 3.7 cannot reconfigure one.
    if not hasattr(stream, "reconfigure"):
        continue
    # A job's own output is a pipe or a socket. Nobody follows a file or a device, where a write for each line is slow.
    mode = os.fstat(stream.fileno()).st_mode
    if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
        # With write_through, text keeps its order with the bytes that the program writes to stream.buffer.
        stream.reconfigure(line_buffering=True, write_through=True)

# A queued command's children get its submitter's PYTHONPATH. The variable has "=" and that value, or is empty for none.
submitted = os.environ.pop("REELHOST_PYTHONPATH", None)
if submitted:
    os.environ["PYTHONPATH"] = submitted[1:]
elif submitted is not None:
    os.environ.pop("PYTHONPATH", None)

# Repeat the import without this folder, which runs the sitecustomize that this file hides. If there is none, Python
# ignores the ImportError, as it does without this file.
folder = os.path.dirname(__file__)
sys.path[:] = [entry for entry in sys.path if entry != folder]
this_module = sys.modules.pop("sitecustomize", None)  # Python 2 would clear a module that nothing refers to.
__import__("sitecustomize")

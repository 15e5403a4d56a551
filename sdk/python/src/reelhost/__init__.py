"""Runs jobs for reelhost, and makes them. See `Executor` and `Client`."""

from .client import AsyncClient, AsyncClientJob, Client, ClientJob, Outcome
from .client_jobs import JobPage, ListedJob
from .client_output import OutputBytes, OutputGap, OutputPart, OutputRun
from .command import Completed
from .dependency import Dependency
from .errors import BrokerError, JobCancelled, TaskError
from .executor import Executor
from .job import Job
from .protocol import RawJson
from .workspace import Workspace

__all__ = [
    "AsyncClient",
    "AsyncClientJob",
    "BrokerError",
    "Client",
    "ClientJob",
    "Completed",
    "Dependency",
    "Executor",
    "Job",
    "JobCancelled",
    "JobPage",
    "ListedJob",
    "Outcome",
    "OutputBytes",
    "OutputGap",
    "OutputPart",
    "OutputRun",
    "RawJson",
    "TaskError",
    "Workspace",
]

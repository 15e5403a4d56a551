"""Runs jobs for reelhost, and makes them. See `Executor` and `Client`."""

from .client import AsyncClient, AsyncClientJob, Client, ClientJob, Outcome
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
    "Outcome",
    "RawJson",
    "TaskError",
    "Workspace",
]

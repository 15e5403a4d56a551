/**
 * Lists the types that are stored, hashed or passed to another release under their field names. stored-fields.test.ts
 * compares their fields with stored-fields.txt. Each label says where the data is stored, so a type or a file may be
 * renamed freely.
 */

import type { OrderedCommand, OrderedEnvironment } from '@reelhost/daemon/commands/command-order';
import type { FinishedFile, LocalRunOrder } from '@reelhost/daemon/encodes/local-run';
import type {
  BridgeCancelFile,
  BridgeControlFile,
  BridgeStatusFile,
  BrokerAddressFile,
  GuestStatusFile,
} from '@reelhost/daemon/host/host-files';
import type { StoredPeak } from '@reelhost/daemon/output/peak-memory';
import type { BenchmarkArgs } from '@reelhost/daemon/tasks/benchmark';
import type { KeepOrder, KeepReport } from '@reelhost/daemon/tasks/watched-job';
import type { HostPolicy } from '@reelhost/protocol';
import type { Lane } from '../bridge/gateway/src/core/routing.js';
import type { JobNames } from '../bridge/src/core/work.js';
import type { SleepRecord } from '../bridge/src/link/wsl-uptime.js';
import type { Row } from '../bridge/src/upstreams/bencher/core/state.js';
import type { Assignment, CancelledWork } from '../bridge/src/upstreams/reelbolt/core/state.js';
import type { Reply, UpChanges, UpRequest } from '../broker/cli/src/client/host/requests.js';
import type { UpStatus } from '../broker/cli/src/client/state-dir/status-file.js';
import type { StoredWatchStatus } from '../broker/cli/src/client/state-dir/watch-status.js';
import type { RedirectEntry } from '../broker/cli/src/client/steps/redirect-log.js';
import type { PairingRecord } from '../broker/cli/src/join/pairing-record.js';
import type { AnnouncedEnds } from '../broker/cli/src/up/notify/announced-ends.js';
import type { CountedEnds } from '../broker/cli/src/up/notify/counted-ends.js';
import type { StoredLine } from '../broker/cli/src/watch/records/memory.js';
import type { Claim } from '../broker/cli/src/watch/records/out-names.js';
import type { Sighting } from '../broker/executors/command/src/files/input-history.js';
import type { InputList } from '../broker/executors/command/src/fleet/inputs/input-list.js';
import type { TaskReply, TaskRequest } from '../broker/executors/command/src/fleet/task-op.js';
import type { SourceFacts } from '../broker/executors/session-ops/src/cache/entry-trailer.js';
import type { Hold, JobError, Schedule, Session, StepRecord, StoredExecution } from '../broker/src/core/index.js';
import type { OpLists } from '../broker/src/core/model/peer.js';
import type { Registration, ResidentRecord } from '../broker/src/core/model/resident.js';
import type { JobRow, StoredSchedule, StoredTerms } from '../broker/src/journal/rows.js';
import type { Marker } from '../broker/src/journal/use-mark.js';
import type { Option } from '../sdk/chunked/src/command.js';
import type { Line as ChunkRecord } from '../sdk/chunked/src/pipeline/work-folder.js';
import type { Note as ChunkNote } from '../sdk/daemon/src/encodes/chunk-notes.js';
import type { WorkFolder } from '../sdk/daemon/src/encodes/work-folders.js';
import type { NamedPauseFile } from '../sdk/daemon/src/pauses/named-pauses.js';
import type { EncodeRequest, EncodeResult } from '../sdk/engine/src/encode/request.js';
import type { Note as StoredOutputsNote } from '../sdk/engine/src/encode/stored-outputs.js';
import type { StoredOpenJobs } from '../sdk/engine/src/gateway/open-jobs.js';
import type { Head, LogRecord } from '../sdk/engine/src/restart/log-records.js';
import type { Entry as WorkspaceChange } from '../sdk/engine/src/workspace/journal.js';

/** The fields `Keys` are stored empty, so their own names count, but the names inside them do not. */
type WithEmpty<Type, Keys extends keyof Type> = Omit<Type, Keys> & Record<Keys, null>;

export interface StoredTypes {
  'broker/jobs/terms': StoredTerms;
  'broker/jobs/error': JobError;
  /** Holds have this column too. The first releases stored an object, and later ones store an array that contains `terms`. */
  'broker/jobs/execution': Omit<StoredExecution, 'clock'>;
  'broker/schedules/definition': StoredSchedule;
  'broker/meta/ops': OpLists;
  'broker/meta/resident': ResidentRecord;
  'broker/meta/registration': Registration;
  'broker/use-mark': Marker;
  'broker/address': BrokerAddressFile;

  // These rows are not JSON, but the journal derives their field names from the columns, as `openedAt` from `opened_at`.
  'broker/jobs': JobRow;
  'broker/steps': StepRecord;
  'broker/holds': Pick<Hold, 'jobId' | 'task' | 'timeoutMs'>;
  'broker/schedules': Pick<Schedule, 'id' | 'nextAt' | 'lastAt' | 'cancelledAt' | 'lastJobId'>;
  'broker/sessions': Pick<
    Session,
    'id' | 'task' | 'labels' | 'state' | 'openedAt' | 'closedAt' | 'lostAt' | 'stopped'
  > &
    Pick<Session, 'runtimeId' | 'runtimePid' | 'runtimeIdentity' | 'runtimeMark'>;

  'bridge/reelbolt/assignment': WithEmpty<Assignment, 'op' | 'parked' | 'lastResponse'>;
  'bridge/reelbolt/cancelled-work': CancelledWork;
  'bridge/reelbolt/session-labels': JobNames;
  'bridge/bencher/job': Row;
  'bridge/bencher/args': BenchmarkArgs;
  'bridge/sleep': SleepRecord;
  'bridge/status': BridgeStatusFile;
  'bridge/control': BridgeControlFile;
  'bridge/cancel': BridgeCancelFile;

  'watch/state': StoredLine;
  'watch/names': Claim;
  'watch/status': StoredWatchStatus;
  'watch/job-order': KeepOrder;
  'watch/job-report': KeepReport;

  'orders/run': LocalRunOrder;
  'orders/finished': FinishedFile;
  'orders/command': OrderedCommand;
  'orders/env': OrderedEnvironment;

  'up/status': UpStatus;
  'up/request': UpRequest;
  'up/reply': Reply;
  'up/changes': UpChanges;
  'up/policy': HostPolicy;
  'up/guest': GuestStatusFile;
  'up/announced': AnnouncedEnds;
  'up/counted': CountedEnds;
  'cli/named-pause': NamedPauseFile;
  'cli/pairing': PairingRecord;
  'cli/redirects': RedirectEntry;

  'chunks/finished': ChunkRecord;
  'chunks/note': ChunkNote;
  'chunks/work-folder': WorkFolder;
  'chunks/fleet-result': EncodeResult;

  'engine/op-log/head': Head;
  'engine/op-log/record': LogRecord;
  'engine/workspace-journal': WorkspaceChange;
  'engine/open-jobs': StoredOpenJobs;
  'engine/stored-outputs': StoredOutputsNote;

  'executors/peak-memory': StoredPeak;
  'executors/source-cache': SourceFacts;
  'executors/sent-inputs': Sighting;
  'executors/task-op/request': TaskRequest;
  'executors/task-op/reply': TaskReply;
  'executors/task-op/input-list': InputList;

  // Only a hash of these objects is stored. A renamed field would change it, and interrupted work would start over.
  'hashed/gateway-lane': Lane;
  'hashed/chunk-option': Option;
  'hashed/encode-request': EncodeRequest;
}

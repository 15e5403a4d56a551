/**
 * Lists the types that the broker, the bridge and the watch store under their field names. stored-fields.test.ts compares
 * their fields with stored-fields.txt. Each label says where the data is stored, so a type or a file may be renamed freely.
 */
import type { BenchmarkArgs } from '@reelhost/daemon/benchmark';
import type {
  BridgeCancelFile,
  BridgeControlFile,
  BridgeStatusFile,
  BrokerAddressFile,
} from '@reelhost/daemon/host-files';
import type { JobNames } from '../bridge/src/core/work.js';
import type { SleepRecord } from '../bridge/src/link/wsl-uptime.js';
import type { Row } from '../bridge/src/upstreams/bencher/core/state.js';
import type { Assignment, CancelledWork } from '../bridge/src/upstreams/reelbolt/core/state.js';
import type { StoredLine } from '../broker/cli/src/watch/memory.js';
import type { Claim } from '../broker/cli/src/watch/out-names.js';
import type { Hold, JobError, Schedule, Session, StepRecord, StoredExecution } from '../broker/src/core/index.js';
import type { OpLists } from '../broker/src/core/model/peer.js';
import type { ResidentRecord } from '../broker/src/core/model/resident.js';
import type { JobRow, StoredSchedule, StoredTerms } from '../broker/src/journal/rows.js';
import type { Marker } from '../broker/src/journal/use-mark.js';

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
}

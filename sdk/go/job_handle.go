package reelhost

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"time"

	"reelhost/internal/core"
)

// NoTimeout is the Timeout of a job that may run for any time.
const NoTimeout = 100 * 365 * 24 * time.Hour

// JobOptions are those of Client.Enqueue.
type JobOptions struct {
	// Timeout is how long one run of the job may take. There is no default, because none fits media.
	Timeout time.Duration
	// ID names the job: the same id gives the same job. Without one, every call makes a job.
	ID string
	// Session is the open session that the job belongs to.
	Session string
	// Delay is how long the job waits before it is due.
	Delay time.Duration
	// Retries are further runs after a failure. 0 leaves it to the job's [[task]]; NoRetries overrides that.
	Retries int
	Queue   string
	// Secrets replace the strings `reelhost-secret:<name>` in the arguments when the job starts. They are never stored.
	Secrets map[string]string
	// After has the ids of jobs that must succeed first. If one fails, this job ends as `dependency_failed`.
	After []string
	// RunIf is for cleanup. `always`: the job runs when all of After have ended. `failure`: only if one of them has
	// failed or was cancelled; otherwise it completes with {"skipped":true}.
	RunIf string
	// Priority orders the waiting jobs: higher runs first.
	Priority int
	// Uses counts the resources of the host that the job holds while it runs, such as {"gpu": 1}.
	Uses map[string]int
	// Exclusive takes the whole host: no other job runs meanwhile.
	Exclusive bool
	// Cwd is the absolute directory to which relative paths in the arguments refer. A command task runs there.
	Cwd string
	// Umask is that of a command task's program. Nil leaves it to the executor.
	Umask *int
	// Name is what lists and notifications call the job.
	Name string
	// Parent and Step make the job a named step of a running job; a handler passes its Job.ID. When the parent runs
	// again, it gets the job that has succeeded under that name.
	Parent, Step string
	// Fingerprint is a digest of whatever defines a step's work besides its task and arguments.
	Fingerprint string
}

// NoRetries is the value of Retries for a job that must run only once, even if its task has retries.
const NoRetries = -1

// addTerms adds the options that a plain Tay broker lacks, and tells whether there are any.
func (o JobOptions) addTerms(wire map[string]any) (hasAny bool) {
	add := func(name string, value any, isSet bool) {
		if isSet {
			wire[name], hasAny = value, true
		}
	}
	add("after", o.After, len(o.After) > 0)
	add("run_if", o.RunIf, o.RunIf != "" && o.RunIf != "success")
	add("priority", o.Priority, o.Priority != 0)
	add("uses", o.Uses, len(o.Uses) > 0)
	add("exclusive", o.Exclusive, o.Exclusive)
	add("cwd", o.Cwd, o.Cwd != "")
	add("umask", o.Umask, o.Umask != nil)
	add("name", o.Name, o.Name != "")
	add("parent", o.Parent, o.Parent != "")
	add("step", o.Step, o.Step != "")
	add("fingerprint", o.Fingerprint, o.Fingerprint != "")
	return hasAny
}

// JobHandle follows one job.
type JobHandle struct {
	ID string
	// IsConflict: the session already had a job of this id with another definition. The handle follows that one.
	IsConflict bool

	client *Client
	task   string
	job    *watchedJob
}

// Progress is what a job said of itself.
type Progress struct {
	Stage string `json:"stage"`
	// Percent is nil when it is not known.
	Percent *float64 `json:"percent"`
	Detail  string   `json:"detail"`
}

// watchedJob is what the client knows of a job. All handles of a job share it. The lock of the link guards it.
type watchedJob struct {
	changed   chan struct{} // closed at the next change
	handles   int
	reports   int
	progress  Progress
	isSettled bool
	outcome   *core.Message
	failure   error // why the outcome cannot be known
}

func (j *watchedJob) pushed(message *core.Message) {
	if message.Type == "job_settled" {
		j.settle(message, nil)
		return
	}
	j.progress = Progress{}
	if json.Unmarshal(message.Progress, &j.progress) == nil {
		j.reports++
		j.change()
	}
}

func (j *watchedJob) settle(outcome *core.Message, failure error) {
	if !j.isSettled {
		j.isSettled, j.outcome, j.failure = true, outcome, failure
		j.change()
	}
}

func (j *watchedJob) change() {
	close(j.changed)
	j.changed = make(chan struct{})
}

// Enqueue makes a job for the executors of a task. It returns when the broker has stored the job.
func (c *Client) Enqueue(ctx context.Context, task string, args any, options JobOptions) (*JobHandle, error) {
	if options.Timeout <= 0 {
		return nil, &BrokerError{Code: "invalid_enqueue", Message: "name a timeout: how long may the job take?"}
	}
	text, err := core.EncodeChecked(args)
	if err != nil {
		return nil, &BrokerError{Code: "invalid_enqueue", Message: "the arguments cannot be sent: " + err.Error()}
	}
	wire := jobOptions(options.Timeout, options.Retries, options.Queue)
	hasTerms := options.addTerms(wire)
	if options.Delay > 0 {
		wire["delay_ms"] = options.Delay.Milliseconds()
	}
	id := SubmissionJobID(options.ID)
	if options.ID == "" {
		id = newID()
		wire["id"] = id
	} else {
		wire["submission_id"] = options.ID
	}
	fields := map[string]any{"task": task, "args": text, "options": wire, "session_id": options.Session}
	if options.Secrets != nil {
		fields["secrets"] = options.Secrets
	}
	job := c.watched(id)
	isExtended := hasTerms || options.Session != "" || options.Secrets != nil
	request := &core.Request{Kind: "enqueue", Fields: fields, IsExtended: isExtended, JobID: id}
	// The reply to a step may name an earlier job, and that job's outcome follows at once.
	request.OnReply = func(reply *core.Message) {
		if reply.JobID != "" && reply.JobID != id {
			c.dropHandle(id, job)
			id, job = reply.JobID, c.addHandle(reply.JobID)
		}
	}
	reply, err := c.request(ctx, request, 0)
	if err != nil {
		c.link.do(func(time.Time) { c.dropHandle(id, job) })
		return nil, err
	}
	return &JobHandle{ID: id, IsConflict: reply.Conflict, client: c, task: task, job: job}, nil
}

// Job follows a job that was made before.
func (c *Client) Job(id string) *JobHandle {
	job := c.watched(id)
	c.link.do(func(now time.Time) { c.core.Watch(now, id) })
	return &JobHandle{ID: id, client: c, job: job}
}

func (c *Client) watched(id string) *watchedJob {
	c.open()
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	return c.addHandle(id)
}

// addHandle and dropHandle need the lock of the link.
func (c *Client) addHandle(id string) *watchedJob {
	job := c.jobs[id]
	if job == nil {
		job = &watchedJob{changed: make(chan struct{})}
		c.jobs[id] = job
	}
	job.handles++
	return job
}

func (c *Client) dropHandle(id string, job *watchedJob) {
	if job.handles--; job.handles == 0 {
		delete(c.jobs, id)
	}
}

// jobOptions are those that jobs and schedules share.
func jobOptions(timeout time.Duration, retries int, queue string) map[string]any {
	options := map[string]any{"timeout_ms": timeout.Milliseconds()}
	if retries == NoRetries {
		options["retries"] = 0
	} else if retries != 0 {
		options["retries"] = retries
	}
	if queue != "" {
		options["queue"] = queue
	}
	return options
}

// SubmissionJobID returns the id of the job that Enqueue makes with this JobOptions.ID.
func SubmissionJobID(id string) string {
	// The broker gets U+FFFD for each byte that is not UTF-8.
	sum := sha256.Sum256([]byte("tay-submission-v1:" + string([]rune(id))))
	return hex.EncodeToString(sum[:16])
}

func newID() string {
	var id [16]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}

// Progress yields what the job says of itself until it has ended or ctx has. A slow reader gets the latest alone.
func (h *JobHandle) Progress(ctx context.Context) iter.Seq[Progress] {
	return func(yield func(Progress) bool) {
		for seen := 0; ; {
			now, err := h.after(ctx, func(job *watchedJob) bool { return job.reports > seen })
			if err != nil || now.reports == seen {
				return
			}
			seen = now.reports
			if !yield(now.progress) {
				return
			}
		}
	}
}

// Outcome waits for the end of the job, and decodes its result; nil ignores it, *json.RawMessage gets the exact text.
//
// A job that failed or was cancelled returns its *TaskError. A *BrokerError says that the outcome cannot be known.
func (h *JobHandle) Outcome(ctx context.Context, result any) error {
	job, err := h.after(ctx, func(job *watchedJob) bool { return job.isSettled })
	if err != nil {
		return err
	}
	if job.failure != nil {
		return job.failure
	}
	return decodeOutcome(job.outcome.Result, job.outcome.Error, result)
}

func decodeOutcome(text json.RawMessage, fault *core.Fault, result any) error {
	if fault != nil {
		failed := &TaskError{Type: fault.Type, Message: fault.Message, Retryable: fault.Retryable, Traceback: fault.Traceback}
		json.Unmarshal(fault.Details, &failed.Details)
		return failed
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(text, result)
}

// Pauses between questions to a broker that pushes nothing, and when to look for an executor.
const (
	firstPause   = 20 * time.Millisecond
	longestPause = time.Second
	unservedTime = 2 * time.Second
)

// after waits until the condition holds, or the job has ended.
func (h *JobHandle) after(ctx context.Context, holds func(*watchedJob) bool) (watchedJob, error) {
	unserved := time.After(unservedTime)
	for pause := firstPause; ; pause = min(pause*3/2, longestPause) {
		h.client.link.mu.Lock()
		job, isOver := *h.job, holds(h.job) || h.job.isSettled
		isUp, isPushed := h.client.core.Up(), h.client.core.Terms().Extension
		mustAsk := (isUp && !isPushed) || (!h.client.wasUp && h.client.failure != nil)
		h.client.link.mu.Unlock()
		if isOver {
			return job, nil
		}
		var again <-chan time.Time
		if !isUp || !isPushed {
			again = time.After(pause)
		}
		select {
		case <-job.changed:
		case <-ctx.Done():
			return job, context.Cause(ctx)
		case <-h.client.closed:
			return job, &BrokerError{Code: "client_closed", Message: "the client is closed"}
		case <-again:
			if !mustAsk {
				continue
			}
			var refused *BrokerError
			if err := h.ask(ctx); err != nil && !(errors.As(err, &refused) && refused.Code == "request_timeout") {
				return job, err
			}
		case <-unserved:
			h.warnUnserved(ctx)
		}
	}
}

// ask looks for the outcome at a broker that pushes none.
func (h *JobHandle) ask(ctx context.Context) error {
	info, err := h.client.Status(ctx, h.ID)
	if err != nil || !slices.Contains([]string{"completed", "discarded", "cancelled"}, info.State) {
		return err
	}
	outcome, err := h.client.request(ctx, &core.Request{Kind: "result", Fields: map[string]any{"job_id": h.ID}}, 0)
	if err != nil {
		var refused *BrokerError
		// A completed job has not failed just because its result is not to be had, as with Tay's `result_missing`.
		if info.State == "completed" || !errors.As(err, &refused) || outcome == nil || outcome.Error == nil {
			return err
		}
		fault := outcome.Error.Error
		if fault == nil && info.State == "cancelled" {
			fault = &core.Fault{Type: "cancelled", Message: "the job was cancelled"}
		} else if fault == nil {
			fault = &core.Fault{Type: outcome.Error.Code, Message: cmp.Or(outcome.Error.Message, "the job was discarded")}
		}
		outcome = &core.Message{Error: fault}
	}
	h.client.link.do(func(time.Time) {
		delete(h.client.jobs, h.ID)
		h.job.settle(outcome, nil)
	})
	return nil
}

// warnUnserved says why nothing happens when no executor serves the task.
func (h *JobHandle) warnUnserved(ctx context.Context) {
	if h.task == "" {
		return
	}
	var runtimes []struct{ Tasks map[string]any }
	if _, err := h.client.Inspect(ctx, Query{What: "runtimes"}, &runtimes); err != nil {
		return
	}
	for _, runtime := range runtimes {
		if _, ok := runtime.Tasks[h.task]; ok {
			return
		}
	}
	cmp.Or(h.client.Log, slog.Default()).Warn(fmt.Sprintf("no executor serves %s; the job waits", h.task), "job", h.ID)
}

// Cancel cancels the job. It waits up to `wait` (at most 20 s) for the executor to stop, and tells whether it has.
func (h *JobHandle) Cancel(ctx context.Context, wait time.Duration) (isStopped bool, err error) {
	// With this id, a request that is sent again does not end a retry of the job.
	fields := map[string]any{"job_id": h.ID, "cancel_id": newID()}
	if wait > 0 {
		fields["wait_ms"] = wait.Milliseconds()
	}
	reply, err := h.client.request(ctx, &core.Request{Kind: "cancel", Fields: fields, IsPatient: wait > 0}, wait)
	if err != nil {
		return false, err
	}
	return reply.Stopped, nil
}

// Package reelhost writes executors and producers of jobs for a reelhost broker.
//
// An executor is a program that runs jobs:
//
//	executor := &reelhost.Executor{}
//	reelhost.Handle(executor, "acme.audio.loudness.v1", loudness, reelhost.Idempotent)
//	reelhost.Main(executor)
//
// A producer has a Client.
package reelhost

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"reelhost/internal/core"
)

const (
	defaultGrace = 10 * time.Second
	// sayAgainAfter is how often the log repeats why there is no connection.
	sayAgainAfter = time.Minute
	// stopPatience is giveUpAfter in an executor that stops: `reelhost up` ends a process 5 s after its grace period.
	stopPatience = 3 * time.Second
)

// giveUpAfter is how long a handler may take to end after its context. Tests shorten it.
var giveUpAfter = 10 * time.Second

// StuckPolicy says what to do about a handler that still runs 10 s after its context has ended.
type StuckPolicy int

const (
	// StuckWait lets the job keep its slot and resources until the handler returns.
	StuckWait StuckPolicy = iota
	// StuckRestart finishes the other jobs. Then Run returns ErrRestart, and Main exits with code 75.
	StuckRestart
	// StuckAbandon runs the next job beside the handler, unless its job holds resources.
	StuckAbandon
)

// ErrRestart is returned by Run when only the end of the process can stop a handler.
var ErrRestart = errors.New("a handler does not end, so this process must be restarted")

// Executor runs jobs of the broker on this computer. Add tasks with Handle or HandleOp, then call Main or Run.
type Executor struct {
	// Concurrency is how many jobs run at the same time; default 1.
	Concurrency int
	// Name finds the jobs of this process again after a lost connection. Default: its name under `reelhost up`,
	// else `worker-<pid>`.
	Name string
	// Software is the name and version that `reelhost status` shows.
	Software string
	// Grace is how long running jobs may go on when the executor stops. Default: `stop_sec` under `reelhost up`,
	// else 10 s.
	Grace time.Duration
	// Socket is the path of the broker's socket; default: see SocketPath.
	Socket string
	// Log is slog.Default where there is none.
	Log *slog.Logger
	// OnStuck is StuckWait by default.
	OnStuck StuckPolicy
	// MaxSilence is how long the process may stall in a job before it counts as hung. Default: the broker's limit.
	MaxSilence time.Duration

	tasks map[string]*task
	// refused says why a task or op cannot be served, for example because it was added more than once.
	refused error
	// signals stop the executor. Each after the first one ends the grace of running jobs.
	signals chan os.Signal
	// isStoppedBySignal is set if a signal came before the end of Run's context.
	isStoppedBySignal bool
}

// executors counts those of this process. Each needs a name of its own, or the broker would mix up their jobs.
var executors atomic.Int32

// Run connects to the broker and runs jobs until ctx ends. Then it takes no more jobs, gives the running ones Grace,
// and ends their context. It returns when the broker has all reports: nil, or why the broker refuses this executor.
//
// It waits for a broker that is not there yet. Run an executor once.
func (e *Executor) Run(ctx context.Context) error {
	if _, err := SocketPath(e.Socket); err != nil {
		return err
	}
	if e.refused != nil {
		return e.refused
	}
	tasks := map[string]json.RawMessage{}
	for key, task := range e.tasks {
		text, err := core.EncodeChecked(task.Declaration)
		if err != nil {
			return fmt.Errorf("the declaration of %s: %w", key, err)
		}
		tasks[key] = text
	}
	if len(tasks) == 0 {
		return errors.New("the executor has no tasks: add some with Handle")
	}
	run := newRunner(ctx, e, tasks)
	run.socket = e.Socket
	grace := cmp.Or(e.Grace, hostGrace())
	defer context.AfterFunc(ctx, func() { run.stop(grace) })()
	run.link.do(run.core.Start)
	var signalledAt time.Time
	for {
		select {
		case line := <-run.lines:
			line()
		case signal := <-e.signals:
			if signalledAt.IsZero() {
				signalledAt = time.Now()
				e.isStoppedBySignal = ctx.Err() == nil
				run.stop(grace)
			} else if !isRepeat(signal, time.Since(signalledAt)) {
				run.stop(0)
			}
		case reason := <-run.ended:
			run.leave()
			if run.isRestarting.Load() {
				return ErrRestart
			}
			return publicError(reason)
		}
	}
}

// runner runs the jobs of one executor.
type runner struct {
	core  *core.Executor
	link  *link
	tasks map[string]*task
	log   *slog.Logger
	// base is the parent of the jobs' contexts. It does not end with the executor.
	base context.Context
	// cancels has the running jobs by execution id. The lock of the link guards it.
	cancels  map[string]context.CancelCauseFunc
	patience time.Duration
	programs programs
	ended    chan error
	// lines of the log are written by Run, so that a slow reader of the log holds up no job.
	lines chan func()
	said  map[string]time.Time

	// hostLog replaces log for jobs, unless it is nil.
	hostLog      *slog.Logger
	onStuck      StuckPolicy
	isRestarting atomic.Bool

	// For the outcomes of dependencies.
	socket   string
	fetching sync.Mutex
}

func newRunner(ctx context.Context, e *Executor, tasks map[string]json.RawMessage) *runner {
	name := hostName()
	if number := executors.Add(1); number > 1 {
		name = fmt.Sprintf("%s-%d", name, number)
	}
	run := &runner{
		core: core.NewExecutor(core.Config{
			RuntimeID:    cmp.Or(e.Name, name),
			Concurrency:  cmp.Or(e.Concurrency, 1),
			Software:     e.Software,
			PID:          os.Getpid(),
			PIDNamespace: pidNamespace(),
			InstanceID:   instanceID,
			MaxSilence:   e.MaxSilence,
			Random:       rand.Float64,
		}, tasks),
		tasks:    e.tasks,
		log:      cmp.Or(e.Log, slog.Default()),
		base:     context.WithoutCancel(ctx),
		cancels:  map[string]context.CancelCauseFunc{},
		onStuck:  e.OnStuck,
		patience: giveUpAfter,
		programs: programs{groups: map[owner]*group{}},
		ended:    make(chan error, 1),
		lines:    make(chan func(), 64),
		said:     map[string]time.Time{},
	}
	if e.Log == nil {
		run.hostLog = hostJobLog()
	}
	run.link = newLink(e.Socket, run.core, run.perform)
	return run
}

func (r *runner) stop(grace time.Duration) {
	r.link.do(func(now time.Time) { r.core.Stop(now, grace) })
}

func (r *runner) isStopping() (isStopping bool) {
	r.link.do(func(time.Time) { isStopping = r.core.IsStopping() })
	return isStopping
}

// leave lets the last messages out, and ends the programs of jobs that were stopped.
func (r *runner) leave() {
	r.link.lines.Wait()
	r.programs.endOf(nil)
	for len(r.lines) > 0 {
		(<-r.lines)()
	}
	r.log.Info("executor: stopped")
}

// say writes a log line. It leaves a line out rather than wait.
func (r *runner) say(level slog.Level, text string, fields ...any) {
	select {
	case r.lines <- func() { r.log.Log(r.base, level, "executor: "+text, fields...) }:
	default:
	}
}

// perform runs inside the link, so it leaves everything of the user's to other goroutines.
func (r *runner) perform(event core.Event) {
	switch event := event.(type) {
	case core.Run:
		ctx, cancel := context.WithCancelCause(r.base)
		r.cancels[event.ExecutionID] = cancel
		go r.run(ctx, event.Order, r.core.Terms())
	case core.Kill:
		r.programs.kill(event.ExecutionID)
	case core.Cancel:
		if cancel := r.cancels[event.ExecutionID]; cancel != nil {
			cancel(causes[event.Cause])
		}
	case core.Connected:
		clear(r.said)
		r.say(slog.LevelInfo, "connected to the broker", "tasks", len(r.tasks), "extension", r.core.Terms().Extension)
	case core.Disconnected:
		reason := event.Reason.Error()
		if said, ok := r.said[reason]; !ok || time.Since(said) > sayAgainAfter {
			r.said[reason] = time.Now()
			r.say(slog.LevelWarn, "not connected, trying again", "reason", reason)
		}
	case core.ReportRefused:
		r.say(slog.LevelError, "the broker refused a report", "job", event.JobID, "reason", event.Reason.Error())
	case core.Ended:
		r.ended <- event.Reason
	}
}

var causes = map[core.Cause]error{
	core.Cancelled:     ErrCancelled,
	core.TimedOut:      ErrTimeout,
	core.SessionClosed: ErrSessionClosed,
	core.Stopping:      ErrStopping,
	core.Unwanted:      ErrCancelled,
}

// run runs one job to its end.
func (r *runner) run(ctx context.Context, order *core.Order, terms core.Terms) {
	ctx, release := context.WithTimeoutCause(ctx, order.Timeout, ErrTimeout)
	defer release()
	job := r.job(order, terms)
	job.stopped = ctx.Done()
	var report core.Report
	var isSignalled bool
	defer func() {
		job.close()
		if isSignalled && r.isStopping() {
			report = core.StopReport(core.Stopping, ErrStopping.Error())
		}
		if report.Kind == "" {
			report = failureReport(&panicError{message: "the handler ended its goroutine"}, terms, "")
		}
		r.finish(order, report)
	}()
	done := make(chan struct{})
	defer close(done)
	defer context.AfterFunc(ctx, func() { r.watchEnd(ctx, done, order, job.Log) })()

	report, isSignalled = reportOf(ctx, r.tasks[order.Task], job, order.Args, terms)
}

// watchEnd notices a job that ignores the end of its context.
func (r *runner) watchEnd(ctx context.Context, done <-chan struct{}, order *core.Order, log *slog.Logger) {
	patience := r.patience
	if context.Cause(ctx) == ErrStopping {
		patience = min(patience, stopPatience)
	}
	select {
	case <-done:
	case <-time.After(patience):
		r.stuck(ctx, order, log)
	}
}

// stuck applies OnStuck. A report frees the job's resources at the broker, so it waits for the handler if there are any.
func (r *runner) stuck(ctx context.Context, order *core.Order, log *slog.Logger) {
	const text = "executor: the job still runs after its context has ended; "
	isStopping := context.Cause(ctx) == ErrStopping
	switch {
	case !order.HoldsResources && (r.onStuck == StuckAbandon || isStopping):
		log.Error(text+"its slot is free again", "task", order.Task)
		r.finish(order, stopReport(ctx))
		return
	case r.onStuck == StuckRestart && !isStopping:
		log.Error(text+"the executor ends when its other jobs are done", "task", order.Task)
		r.isRestarting.Store(true)
		r.stop(maxGrace)
	default:
		log.Error(text+"it keeps its slot (StuckRestart ends the process instead)", "task", order.Task)
	}
	r.link.do(func(now time.Time) { r.core.Stuck(now, order.ExecutionID) })
}

func (r *runner) finish(order *core.Order, report core.Report) {
	r.link.do(func(now time.Time) {
		if cancel := r.cancels[order.ExecutionID]; cancel != nil {
			delete(r.cancels, order.ExecutionID)
			cancel(nil)
			r.core.Finished(now, order.ExecutionID, report)
		}
	})
}

func (r *runner) job(order *core.Order, terms core.Terms) *Job {
	job := &Job{
		ID:          order.JobID,
		Task:        order.Task,
		Attempt:     order.Attempt,
		SessionID:   order.SessionID,
		Log:         r.log.With("job", order.JobID),
		Cwd:         order.Cwd,
		Units:       order.Units,
		runner:      r,
		executionID: order.ExecutionID,
		after:       order.After,
	}
	if r.hostLog != nil {
		job.Log = r.hostLog.With("jobId", order.JobID)
	}
	job.Stdout, job.Stderr = io.Discard, io.Discard
	// The broker keeps no output of a session.
	if terms.MaxOutputBytes > 0 && order.SessionID == "" {
		stderr := outputWriter{r, order.ExecutionID, "stderr"}
		job.Stdout, job.Stderr = outputWriter{r, order.ExecutionID, "stdout"}, stderr
		job.Log = withOutput(job.Log, stderr)
	}
	if terms.SessionsDir != "" && order.SessionID != "" {
		job.directory = filepath.Join(terms.SessionsDir, order.SessionID)
	} else if terms.SessionsDir != "" {
		job.outputDir = filepath.Join(filepath.Dir(terms.SessionsDir), "output")
	}
	job.report = func(progress json.RawMessage) {
		r.link.do(func(now time.Time) { r.core.Progress(now, order.ExecutionID, progress) })
	}
	return job
}

// reportOf runs a handler and describes its end. A panic fails the job alone, also one in the methods of its result or
// its error. isSignalled: the failure is that of a program which a shutdown may have ended.
func reportOf(ctx context.Context, task *task, job *Job, args json.RawMessage, terms core.Terms) (report core.Report, isSignalled bool) {
	failed := func(err error) (core.Report, bool) {
		if ctx.Err() != nil {
			return stopReport(ctx), false
		}
		return failureReport(err, terms, job.directory), job.notes.endedByStopSignal(err)
	}
	defer func() {
		if reason := recover(); reason != nil {
			report, isSignalled = failed(&panicError{fmt.Sprint(reason), string(debug.Stack())})
		}
	}()
	value, err := task.handler(ctx, job, args)
	if err != nil {
		return failed(err)
	}
	return resultReport(value, task.ops != nil, terms), false
}

func stopReport(ctx context.Context) core.Report {
	stop, _ := context.Cause(ctx).(*stopError)
	return core.StopReport(stop.cause, stop.text)
}

// resultReport measures and checks a result before it is kept, because some results would end the connection.
func resultReport(value any, mustBeObject bool, terms core.Terms) core.Report {
	text, err := core.Encode(value)
	if len(text) > terms.MaxResultBytes {
		message := fmt.Sprintf("the result has %d bytes; the limit is %d", len(text), terms.MaxResultBytes)
		return failureReport(&TaskError{Type: "result_too_large", Message: message}, terms, "")
	}
	if err == nil {
		err = core.Check(text, terms.Extension)
	}
	if err == nil && mustBeObject && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		err = errors.New("an op returns a JSON object")
	}
	if err != nil {
		message := "the result cannot be sent: " + err.Error()
		return failureReport(&TaskError{Type: "result_invalid", Message: message}, terms, "")
	}
	return core.Report{Kind: "succeeded", Body: text}
}

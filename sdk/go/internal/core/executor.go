// Package core carries the local protocol without sockets, goroutines and clocks. The time and the bytes go in, bytes
// and events come out.
package core

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

const (
	// progressPause is the shortest time between two reports of progress of a job.
	progressPause = 100 * time.Millisecond
	// resendPause is how long a report waits that the broker refused for now.
	resendPause = time.Second
	// prefetch is how many quick jobs may wait here for a slot.
	prefetch = 32
	// waitingTime is how long they may. Then another executor can have them.
	waitingTime = 100 * time.Millisecond
	// maxUnreadable is how many connections a report may end before another one takes its place.
	maxUnreadable = 2
	// leaveAfter is how long an executor stays after the grace of its jobs, for their end and for the last replies.
	leaveAfter = 4 * time.Second
)

// Config sets up an executor.
type Config struct {
	// RuntimeID stays the same for the life of the process.
	RuntimeID   string
	Concurrency int
	Software    string
	PID         int
	// PIDNamespace and InstanceID are left out of hello if they are empty.
	PIDNamespace, InstanceID string
	MaxSilence               time.Duration
	// FromJob is the job as a part of which a client runs, if any.
	FromJob string
	// Random returns a number from 0 to 1, for the pauses between dials.
	Random func() float64
}

// Order is the order to run a job.
type Order struct {
	ExecutionID, ReservationID, JobID string
	Task                              string
	Args                              json.RawMessage
	Timeout                           time.Duration
	Attempt                           int
	SessionID                         string
	Cwd                               string
	Units                             map[string][]string
	// After is nil if the broker did not send it.
	After []Dependency
	// HoldsResources: the report frees resources at the broker.
	HoldsResources bool
}

// Cause says why a job must stop.
type Cause string

// The causes. Unwanted: the broker has given the job up, for example to another executor.
const (
	Cancelled     Cause = "cancel"
	TimedOut      Cause = "timeout"
	SessionClosed Cause = "session_closed"
	Unwanted      Cause = "not_wanted"
	Stopping      Cause = "stopping"
)

type (
	// Run (event): run the job, then call Finished.
	Run struct{ *Order }
	// Kill (event): kill the job's programs at once, even if a Cancel has given them time.
	Kill struct{ ExecutionID string }
	// Cancel (event): ask the job to stop. Finished must follow in any case.
	Cancel struct {
		ExecutionID string
		Cause       Cause
	}
	// ReportRefused (event): the broker did not take a report.
	ReportRefused struct {
		JobID  string
		Reason *Refusal
	}
)

// Report is the end of a job: `succeeded` with a result, `failed` with an error, or `interrupted`: then the broker may
// give the job to another executor.
type Report struct {
	Kind string
	Body json.RawMessage
}

// Failure makes the report of a failed job.
func Failure(fault any) Report {
	body, _ := Marshal(fault)
	return Report{"failed", body}
}

// brief is an error with a type and a message alone.
type brief struct {
	Type      string `json:"type"`
	Message   string `json:"message"`
	Cancelled bool   `json:"cancelled,omitempty"`
}

// StopReport is the report of a job that ended because it had to stop.
func StopReport(cause Cause, message string) Report {
	switch cause {
	case Stopping:
		return Report{Kind: "interrupted"}
	case TimedOut:
		return Failure(brief{"timeout", message, true})
	default:
		return Failure(brief{"cancelled", message, true})
	}
}

// notServed is the report for a job that never started. The broker gives the job to another executor.
func notServed(message string) Report {
	return Failure(brief{Type: "TaskNotRegistered", Message: message})
}

type state int

const (
	queued state = iota
	running
	finished
)

type execution struct {
	*Order
	number     int
	since      time.Time // when the order came
	state      state
	report     Report
	sentAs     uint64 // the number of the message that carried the report
	resumed    bool   // the broker has seen it in `hello`, and believes that it runs
	unwanted   bool   // the report is dropped when the run ends
	stuck      bool   // the handler ignores its cancel
	unreadable int    // connections that ended while this report was the oldest without a reply
	progress   json.RawMessage
	progressed time.Time
	output     outputQueue
}

// Executor keeps the executions of one process. It never runs an execution id twice. It keeps every report until the
// broker has accepted it, over any number of connections.
type Executor struct {
	connection
	config     Config
	tasks      map[string]json.RawMessage
	executions map[string]*execution
	queue      []*execution
	lookAt     time.Time // when to look for orders that have waited too long
	orders     int
	busy       int                      // those that run
	stuck      int                      // those of them that ignore their cancel
	reports    map[string]*execution    // without a reply, by request id
	outputs    map[string]*execution    // by the request id that ends a batch of output
	alarms     map[*execution]time.Time // when to send the progress or the report that waits
	preparing  map[string]bool          // registrations without a reply

	stopping bool
	isAsked  bool      // running jobs were asked to stop
	stopAt   time.Time // when they are
}

// NewExecutor makes an executor. `tasks` has the declaration of each task by its key.
func NewExecutor(config Config, tasks map[string]json.RawMessage) *Executor {
	e := &Executor{
		config:     config,
		tasks:      tasks,
		executions: map[string]*execution{},
		reports:    map[string]*execution{},
		outputs:    map[string]*execution{},
		alarms:     map[*execution]time.Time{},
		preparing:  map[string]bool{},
	}
	e.connection = connection{owner: e, random: config.Random, terms: Terms{Limits: tayLimits}}
	return e
}

// Progress reports the progress of a job: ten times a second, and always the latest.
func (e *Executor) Progress(now time.Time, executionID string, progress json.RawMessage) {
	e.now = now
	run := e.executions[executionID]
	if run == nil || run.state != running {
		return
	}
	run.progress = progress
	if due := run.progressed.Add(progressPause); now.Before(due) {
		e.alarms[run] = due
	} else {
		e.sendProgress(run)
	}
}

// Finished: a run has ended. Only the first report of an execution counts.
func (e *Executor) Finished(now time.Time, executionID string, report Report) {
	e.now = now
	if run := e.executions[executionID]; run != nil && run.state == running {
		e.finish(run, report)
		e.advance()
	}
}

// Stuck: a run ignores its cancel. It keeps its slot. Only the end of the process can end it, so no stop waits for it.
func (e *Executor) Stuck(now time.Time, executionID string) {
	e.now = now
	if run := e.executions[executionID]; run != nil && run.state == running && !run.stuck {
		run.stuck = true
		e.stuck++
		e.advance()
	}
}

// Stop begins an orderly stop: no more jobs, `grace` for those that run, then they are asked to stop. The executor
// leaves when the broker has all reports. Another call may shorten the grace.
func (e *Executor) Stop(now time.Time, grace time.Duration) {
	e.now = now
	if !e.stopping && e.open() {
		for keys := range slices.Chunk(slices.Sorted(maps.Keys(e.tasks)), e.terms.MaxTasksPerMessage) {
			e.send("unregister_tasks", field{"tasks", keys})
		}
	}
	e.stopping = true
	e.stopAt = earlier(e.stopAt, now.Add(grace))
	e.advance()
}

// IsStopping tells whether an orderly stop has begun.
func (e *Executor) IsStopping() bool { return e.stopping }

// advance carries an orderly stop on as far as it can go.
func (e *Executor) advance() {
	if !e.stopping || e.phase == ended {
		return
	}
	if !e.isAsked && !e.now.Before(e.stopAt) {
		e.isAsked = true
		e.stopAll()
	}
	if len(e.executions) == e.stuck || !e.now.Before(e.stopAt.Add(leaveAfter)) {
		e.end(nil)
	}
}

func (e *Executor) stopAll() {
	for _, run := range e.inOrder() {
		e.stop(run, Stopping)
	}
}

func (e *Executor) stop(run *execution, cause Cause) {
	switch {
	case run.state == running:
		e.event(Cancel{run.ExecutionID, cause})
	case run.state == queued && cause == Stopping && !run.resumed:
		e.finish(run, notServed("this executor stops"))
	case run.state == queued:
		e.finish(run, StopReport(cause, "the job was stopped before it was started"))
	}
}

func (e *Executor) inOrder() []*execution {
	return slices.SortedFunc(maps.Values(e.executions), func(a, b *execution) int {
		return cmp.Compare(a.number, b.number)
	})
}

func (e *Executor) ordered(message *Message) {
	if run := e.executions[message.ExecutionID]; run != nil {
		switch run.state {
		case running:
			e.send("started", ids(run)...)
		case finished:
			e.sendReport(run)
		}
		return
	}
	e.orders++
	run := &execution{number: e.orders, since: e.now, Order: &Order{
		ExecutionID:    message.ExecutionID,
		ReservationID:  message.ReservationID,
		JobID:          message.JobID,
		Task:           message.Task,
		Args:           message.Args,
		Timeout:        time.Duration(max(message.TimeoutMS, message.FullTimeoutMS)) * time.Millisecond,
		Attempt:        max(1, message.Attempt),
		SessionID:      message.SessionID,
		Cwd:            message.Cwd,
		Units:          message.Units,
		After:          message.After,
		HoldsResources: len(message.Uses) > 0 || message.Exclusive,
	}}
	e.executions[run.ExecutionID] = run
	if _, served := e.tasks[run.Task]; !served || e.stopping {
		e.finish(run, notServed("this executor does not serve the task"))
		return
	}
	e.queue = append(e.queue, run)
	e.fill()
	if len(e.queue) > 0 && e.lookAt.IsZero() {
		e.lookAt = e.now.Add(waitingTime)
	}
}

// giveBack returns the jobs that wait, if the first of them has waited too long. The latest goes first, so that the
// broker keeps their order.
func (e *Executor) giveBack() {
	e.lookAt = time.Time{}
	e.queue = slices.DeleteFunc(e.queue, func(run *execution) bool { return run.state != queued })
	first := slices.IndexFunc(e.queue, func(run *execution) bool { return !run.resumed })
	if first < 0 || !e.open() || !e.terms.Extension {
		return
	}
	if due := e.queue[first].since.Add(waitingTime); e.now.Before(due) {
		e.lookAt = due
		return
	}
	waiting := e.queue[first:]
	e.queue = e.queue[:first:first]
	for _, run := range slices.Backward(waiting) {
		e.finish(run, Failure(brief{Type: "ServerError", Message: "executor capacity exceeded"}))
	}
}

// fill starts queued jobs while there are slots, oldest first.
func (e *Executor) fill() {
	for len(e.queue) > 0 && e.busy < e.config.Concurrency {
		run := e.queue[0]
		e.queue = e.queue[1:]
		if run.state != queued {
			continue
		}
		run.state = running
		e.busy++
		e.send("started", ids(run)...)
		e.event(Run{run.Order})
	}
}

func (e *Executor) finish(run *execution, report Report) {
	if run.state == running {
		e.busy--
	}
	if run.stuck {
		run.stuck = false
		e.stuck--
	}
	run.state, run.report = finished, report
	if run.unwanted {
		e.forget(run)
	} else {
		if run.progress != nil {
			e.sendProgress(run)
		}
		e.sendReport(run)
	}
	e.fill()
}

func (e *Executor) forget(run *execution) {
	delete(e.executions, run.ExecutionID)
	delete(e.alarms, run)
}

// drop gives up an execution that the broker does not want any more.
func (e *Executor) drop(run *execution) {
	if run.unwanted {
		return
	}
	run.unwanted = true
	switch run.state {
	case running:
		e.event(Cancel{run.ExecutionID, Unwanted})
	case queued:
		e.finish(run, Report{})
	case finished:
		e.forget(run)
	}
}

func ids(run *execution) []field {
	return []field{{"reservation_id", run.ReservationID}, {"execution_id", run.ExecutionID}}
}

func (e *Executor) sendProgress(run *execution) {
	delete(e.alarms, run)
	if !e.open() || !e.terms.Extension {
		return
	}
	e.send("progress", append(ids(run), field{"progress", run.progress})...)
	run.progress, run.progressed = nil, e.now
}

func (e *Executor) sendReport(run *execution) {
	delete(e.alarms, run)
	if !e.open() {
		return
	}
	e.sendOutput(run)
	fields := ids(run)
	switch run.report.Kind {
	case "succeeded":
		fields = append(fields, field{"result", run.report.Body})
	case "failed":
		fields = append(fields, field{"error", run.report.Body})
	case "interrupted":
		// Plain Tay v1 has no such message. The end of the connection says the same.
		if !e.terms.Extension {
			e.forget(run)
			return
		}
	}
	e.reports[e.send(run.report.Kind, fields...)] = run
	run.sentAs = e.requests
}

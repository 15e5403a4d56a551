package core

import (
	"errors"
	"maps"
	"slices"
	"time"
)

// resumeEntry is an entry of `hello.resume`.
type resumeEntry struct {
	ExecutionID   string `json:"execution_id"`
	ReservationID string `json:"reservation_id"`
	JobID         string `json:"job_id"`
	State         string `json:"state"`
}

func (e *Executor) hello() []field {
	resume := []resumeEntry{}
	for _, run := range e.inOrder() {
		switch {
		case run.unwanted:
		case len(resume) == maxResumeEntries:
			e.drop(run)
		case run.state == finished:
			resume = append(resume, resumeEntry{run.ExecutionID, run.ReservationID, run.JobID, "finished"})
		default:
			resume = append(resume, resumeEntry{run.ExecutionID, run.ReservationID, run.JobID, "running"})
		}
	}
	fields := []field{
		{"mode", "worker"},
		{"runtime_id", e.config.RuntimeID},
		{"max_concurrency", e.config.Concurrency},
		{"prefetch", prefetch},
		{"after_results", true},
		{"extensions", []string{Extension}},
		{"pid", e.config.PID},
		{"software", e.config.Software},
		{"resume", resume},
	}
	if e.config.PIDNamespace != "" {
		fields = append(fields, field{"pid_namespace", e.config.PIDNamespace})
	}
	if e.config.InstanceID != "" {
		fields = append(fields, field{"instance_id", e.config.InstanceID})
	}
	if e.config.MaxSilence > 0 {
		fields = append(fields, field{"max_silence_ms", max(1, e.config.MaxSilence.Milliseconds())})
	}
	return fields
}

func (e *Executor) greeted(reply *Message) {
	wanted := map[string]bool{}
	for _, entry := range reply.Resume {
		wanted[entry.ExecutionID] = entry.Wanted && e.terms.Extension
	}
	for _, run := range e.inOrder() {
		switch {
		case !wanted[run.ExecutionID]:
			e.drop(run)
		case run.state == finished:
			e.sendReport(run)
		case run.state == running:
			e.sendOutput(run)
			if run.progress != nil {
				e.sendProgress(run)
			}
		case run.state == queued:
			run.resumed = true
		}
	}
	if !e.stopping {
		e.register()
	}
	if len(e.preparing) == 0 {
		e.prepared()
	}
}

func (e *Executor) register() {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(e.tasks)), e.terms.MaxTasksPerMessage) {
		fields := []field{{"tasks", keys}}
		if e.terms.Extension {
			declarations := map[string]any{}
			for _, key := range keys {
				declarations[key] = e.tasks[key]
			}
			fields = append(fields, field{"declarations", declarations})
		}
		e.preparing[e.send("register_tasks", fields...)] = true
	}
}

func (e *Executor) connected() {}

func (e *Executor) disconnected(reason error) {
	var oldest *execution
	for _, run := range e.reports {
		if oldest == nil || run.sentAs < oldest.sentAs {
			oldest = run
		}
	}
	var refused *Refusal
	if oldest != nil && errors.As(reason, &refused) && faults[refused.Code] == unreadable {
		// It may be innocent. The broker has accepted that one when it comes back.
		oldest.unreadable++
		if oldest.unreadable >= maxUnreadable {
			e.replaceReport(oldest, refused)
		}
	}
	clear(e.reports)
	e.rewindOutput()
	clear(e.preparing)
	if !e.terms.Extension {
		// A plain Tay v1 broker runs interrupted jobs again, so their work must end here.
		for _, run := range e.inOrder() {
			e.drop(run)
		}
	}
}

// replaceReport takes a readable failure in place of a report that the broker cannot read.
func (e *Executor) replaceReport(run *execution, refused *Refusal) {
	e.event(ReportRefused{run.JobID, refused})
	message := "the broker could not read the report: " + refused.Message
	run.report = Failure(brief{Type: "result_invalid", Message: message})
}

func (e *Executor) received(message *Message) {
	switch message.Type {
	case "execute":
		e.ordered(message)
	case "cancel_execution":
		if run := e.executions[message.ExecutionID]; run != nil {
			if message.Kill && run.state == running {
				e.event(Kill{run.ExecutionID})
			}
			e.stop(run, causeOf(message.Reason))
		}
	default:
		if run := e.reports[message.RequestID]; run != nil {
			delete(e.reports, message.RequestID)
			e.replied(run, message)
		} else if run := e.outputs[message.RequestID]; run != nil {
			e.outputAnswered(run)
		} else if e.preparing[message.RequestID] {
			delete(e.preparing, message.RequestID)
			if message.Type == "error" {
				e.refused(refusal("register_tasks", message))
			} else if len(e.preparing) == 0 {
				e.prepared()
			}
		}
	}
}

func causeOf(reason string) Cause {
	if cause := Cause(reason); cause == TimedOut || cause == SessionClosed {
		return cause
	}
	return Cancelled
}

// replied: the broker answered a report.
func (e *Executor) replied(run *execution, message *Message) {
	if message.Type != "error" {
		e.attempts = 0
		e.forget(run)
		return
	}
	refused := refusal("a report", message)
	switch {
	case faults[refused.Code] == laterFine:
		e.alarms[run] = e.now.Add(resendPause)
	case refused.Code == "invalid_failure" && run.unreadable < maxUnreadable:
		run.unreadable = maxUnreadable
		e.replaceReport(run, refused)
		e.sendReport(run)
	default:
		e.event(ReportRefused{run.JobID, refused})
		e.forget(run)
	}
}

func (e *Executor) next() time.Time {
	var next time.Time
	for _, alarm := range e.alarms {
		next = earlier(next, alarm)
	}
	next = earlier(next, e.lookAt)
	if e.stopping && e.phase != ended {
		if e.isAsked {
			next = earlier(next, e.stopAt.Add(leaveAfter))
		} else {
			next = earlier(next, e.stopAt)
		}
	}
	return next
}

func (e *Executor) proceed() {
	for run, alarm := range e.alarms {
		switch {
		case e.now.Before(alarm):
		case run.state == finished:
			e.sendReport(run)
		default:
			e.sendProgress(run)
		}
	}
	if !e.lookAt.IsZero() && !e.now.Before(e.lookAt) {
		e.giveBack()
	}
	e.advance()
}

func (e *Executor) over() { e.stopAll() }

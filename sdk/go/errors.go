package reelhost

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os/exec"
	"strings"
	"syscall"

	"reelhost/internal/core"
)

// Why a job must stop: `context.Cause` of the context of its handler.
var (
	ErrCancelled     error = &stopError{core.Cancelled, "the job was cancelled"}
	ErrTimeout       error = &stopError{core.TimedOut, "the job ran longer than its timeout"}
	ErrSessionClosed error = &stopError{core.SessionClosed, "the session of the job was closed"}
	ErrStopping      error = &stopError{core.Stopping, "the executor stops"}
)

type stopError struct {
	cause core.Cause
	text  string
}

func (e *stopError) Error() string { return e.text }

// TaskError is the failure of a job: a handler returns it, and the producer gets it from JobHandle.Outcome. An error
// around it keeps its type: `fmt.Errorf("clip 3: %w", err)`.
type TaskError struct {
	// Type is for programs: a short name like `no_audio`.
	Type string
	// Message is for people.
	Message string
	// Retryable says that the same work may succeed later.
	Retryable bool
	// Details has further facts for the producer, at most 16 KiB of JSON.
	Details map[string]any
	// Final fails the job now, even if it has retries left.
	Final bool
	// Traceback is set in an outcome, if the handler panicked or raised an unexpected error.
	Traceback string
}

func (e *TaskError) Error() string {
	if e.Message == "" {
		return e.Type
	}
	return e.Message
}

// BrokerError says that a broker refused a request, or did not get it. Decide by the code, never by the message.
//
// The codes are those of the protocol, and these: `not_running`, `socket_forbidden`, `request_timeout`,
// `client_closed`, `not_supported`, `unknown_outcome`, `protocol_violation`.
type BrokerError struct {
	Code, Message string
	// Reason may narrow the code down.
	Reason string
}

func (e *BrokerError) Error() string { return e.Code + ": " + e.Message }

// publicError turns a refusal of the broker into a BrokerError.
func publicError(err error) error {
	var refused *core.Refusal
	if errors.As(err, &refused) {
		return &BrokerError{Code: refused.Code, Message: refused.Error(), Reason: refused.Reason}
	}
	return err
}

const (
	maxTypeBytes    = 120
	maxMessageBytes = 4_000
	maxDetailsBytes = 16_384
)

// failure is the error object of a report.
type failure struct {
	Type      string          `json:"type"`
	Message   string          `json:"message"`
	Traceback string          `json:"traceback,omitempty"`
	Retryable bool            `json:"retryable,omitempty"`
	Final     bool            `json:"final,omitempty"`
	Details   json.RawMessage `json:"details,omitempty"`
}

// panicError is the bug that ended a handler.
type panicError struct{ message, stack string }

func (e *panicError) Error() string { return e.message }

// failureReport describes what a handler returned, within the limits of the connection and without secrets. `directory`
// is that of the session, or empty: a producer far away learns nothing of this computer's folders.
func failureReport(err error, terms core.Terms, directory string) core.Report {
	found := failure{Type: "Error"}
	message := err.Error()
	var task *TaskError
	var bug *panicError
	var exit *exec.ExitError
	var path *fs.PathError
	switch {
	case errors.As(err, &task):
		found.Type = task.Type
		if terms.Extension {
			found.Retryable, found.Final = task.Retryable, task.Final
			found.Details = detailsOf(task)
		}
	case errors.As(err, &bug):
		found.Type = "panic"
		found.Traceback = clip(redact(bug.stack), maxMessageBytes)
	case errors.As(err, &exit):
		found.Type = "command_failed"
		said := bytes.TrimSpace(exit.Stderr)
		if line := said[bytes.LastIndexByte(said, '\n')+1:]; len(line) > 0 {
			message += ": " + string(line)
		}
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		found.Type, found.Retryable = "disk_full", terms.Extension
	case directory != "" && errors.As(err, &path):
		found.Type = "invalid_path"
	}
	// This mark moves an op or an offered task to another host.
	if terms.Extension && task == nil && cannotStart(err) {
		found.Details = json.RawMessage(`{"notStarted":true}`)
	}
	found.Type = clip(found.Type, maxTypeBytes)
	if directory != "" {
		message = strings.ReplaceAll(message, directory+"/", "")
	}
	message = redact(message)
	for limit := maxMessageBytes; ; limit /= 2 {
		found.Message = clip(message, limit)
		report := core.Failure(found)
		if len(report.Body) <= terms.MaxErrorBytes || limit == 0 {
			return report
		}
		found.Traceback = clip(found.Traceback, limit/2)
	}
}

// cannotStart reports whether this host could not start a program. Another host may have it.
func cannotStart(err error) bool {
	var lookup *exec.Error
	var path *fs.PathError
	if errors.As(err, &path) && path.Op == "fork/exec" {
		return !errors.Is(err, syscall.E2BIG) && !errors.Is(err, syscall.EINVAL)
	}
	return errors.As(err, &lookup)
}

// detailsOf leaves out details that cannot be sent, so that the failure itself arrives.
func detailsOf(task *TaskError) json.RawMessage {
	if task.Details == nil {
		return nil
	}
	text, err := core.EncodeChecked(task.Details)
	if err != nil {
		return nil
	}
	if text = json.RawMessage(redact(string(text))); len(text) > maxDetailsBytes || !json.Valid(text) {
		return nil
	}
	return text
}

// clip cuts a text at a character, to at most `limit` bytes.
func clip(text string, limit int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= limit {
		return text
	}
	const mark = "…"
	return strings.ToValidUTF8(text[:max(0, limit-len(mark))], "") + mark
}

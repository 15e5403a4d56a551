// Package reelhosttest tests the handler of a task without a broker.
package reelhosttest

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"reelhost"
)

// Outcome is how a job ended, as its producer would see it.
type Outcome[Out any] struct {
	Result Out
	// Err is nil for a job that succeeded. Its type and message are what a producer gets.
	Err *reelhost.TaskError
	// Progress is what watchers were told. Of more than ten reports a second they get the latest.
	Progress []reelhost.Progress
}

// Option changes how Run runs a job.
type Option func(*broker)

// CancelAfter cancels the job after this time.
func CancelAfter(after time.Duration) Option {
	return func(b *broker) { b.cancelAfter = after }
}

// Workspace is the directory of the job's session. Without it the job has no session.
func Workspace(dir string) Option {
	return func(b *broker) { b.workspace, _ = filepath.Abs(dir) }
}

// Units are those of a resource that the job holds.
func Units(resource string, units ...string) Option {
	return func(b *broker) { b.units[resource] = units }
}

// After adds a dependency with this result. A *reelhost.TaskError stands for one that has failed.
func After(end any) Option {
	return func(b *broker) { b.after = append(b.after, end) }
}

// Run runs one job with these arguments, from its order to its report. Arguments and result are checked and measured as
// for a broker.
func Run[In, Out any](t testing.TB, run reelhost.Handler[In, Out], args In, options ...Option) Outcome[Out] {
	t.Helper()
	// The path of a socket may have 100 bytes. Those of t.TempDir are often longer.
	dir, err := os.MkdirTemp("", "reelhost-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	b := &broker{units: map[string][]string{}}
	for _, option := range options {
		option(b)
	}
	listener, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()

	executor := &reelhost.Executor{Socket: filepath.Join(dir, "s"), Log: slog.New(slog.NewTextHandler(logWriter{t}, nil))}
	reelhost.Handle(executor, task, run)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- executor.Run(ctx) }()
	defer func() {
		stop()
		if b.conn != nil {
			// A connection that is closed with unread messages loses the last reply.
			io.Copy(io.Discard, b.conn)
			b.conn.Close()
		}
		<-ended
	}()

	var outcome Outcome[Out]
	text, err := json.Marshal(args)
	if err == nil {
		b.conn, err = listener.Accept()
	}
	var report message
	if err == nil {
		report, err = b.run(text, &outcome.Progress)
	}
	if err != nil {
		t.Fatalf("the job has no outcome: %v", err)
	}
	if report.Error != nil {
		outcome.Err = report.Error
	} else if err := json.Unmarshal(report.Result, &outcome.Result); err != nil {
		t.Fatalf("the result is not read back: %v", err)
	}
	return outcome
}

const task = "test.v1"

// broker plays the part of a broker for one job.
type broker struct {
	conn        net.Conn
	cancelAfter time.Duration
	workspace   string
	units       map[string][]string
	after       []any
}

type message struct {
	Type      string              `json:"type"`
	RequestID string              `json:"request_id"`
	Result    json.RawMessage     `json:"result"`
	Error     *reelhost.TaskError `json:"error"`
	Progress  reelhost.Progress   `json:"progress"`
}

// run gives the job to the executor and returns its report.
func (b *broker) run(args json.RawMessage, progress *[]reelhost.Progress) (message, error) {
	for {
		message, err := b.read()
		if err != nil {
			return message, err
		}
		switch message.Type {
		case "hello":
			err = b.send("hello_ok", message.RequestID, map[string]any{
				"extensions": []string{"reelhost.1"}, "sessions_dir": filepath.Dir(b.workspace),
			})
		case "register_tasks":
			err = errors.Join(b.send("tasks_registered", message.RequestID, nil), b.order(args))
		case "started":
			if b.cancelAfter > 0 {
				time.AfterFunc(b.cancelAfter, func() {
					b.send("cancel_execution", "cancel", map[string]any{"execution_id": "1", "reservation_id": "1"})
				})
			}
		case "progress":
			*progress = append(*progress, message.Progress)
		case "succeeded", "failed":
			return message, b.send("accepted", message.RequestID, nil)
		}
		if err != nil {
			return message, err
		}
	}
}

func (b *broker) order(args json.RawMessage) error {
	after := []map[string]any{}
	for at, end := range b.after {
		entry := map[string]any{"job_id": fmt.Sprintf("%032x", at+2), "state": "completed"}
		if failure, hasFailed := end.(*reelhost.TaskError); hasFailed {
			entry["state"], entry["failed"], entry["error"] = "discarded", true, failure
		} else if text, err := json.Marshal(end); err == nil {
			entry["result_json"] = string(text)
		} else {
			return err
		}
		after = append(after, entry)
	}
	order := map[string]any{
		"execution_id": "1", "reservation_id": "1", "job_id": "00000000000000000000000000000001",
		"task": task, "args": args, "timeout_ms": time.Hour.Milliseconds(), "units": b.units, "after": after,
	}
	if b.workspace != "" {
		order["session_id"] = filepath.Base(b.workspace)
	}
	return b.send("execute", "order", order)
}

func (b *broker) read() (read message, err error) {
	var length uint32
	if err := binary.Read(b.conn, binary.BigEndian, &length); err != nil {
		return read, err
	}
	payload := make([]byte, length)
	if _, err := io.ReadFull(b.conn, payload); err != nil {
		return read, err
	}
	return read, json.Unmarshal(payload, &read)
}

func (b *broker) send(kind, requestID string, fields map[string]any) error {
	all := map[string]any{"version": 1, "type": kind, "request_id": requestID}
	for name, value := range fields {
		all[name] = value
	}
	payload, err := json.Marshal(all)
	if err != nil {
		return err
	}
	_, err = b.conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(payload))), payload...))
	return err
}

type logWriter struct{ t testing.TB }

func (w logWriter) Write(line []byte) (int, error) {
	w.t.Log(string(line))
	return len(line), nil
}

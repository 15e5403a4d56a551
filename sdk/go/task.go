package reelhost

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Declaration is what the broker knows of a task. The functions that fit Option change it.
type Declaration struct {
	// Attributes are free facts about the task on this executor, at most 16 KiB of JSON.
	Attributes map[string]any `json:"attributes,omitempty"`
	// Sessions is `host` or `pinned`, see HostSessions.
	Sessions string `json:"sessions,omitempty"`
	// Idempotent jobs may run again after an interruption.
	Idempotent bool `json:"idempotent,omitempty"`
	// IdempotentOps are the values of `args.op` whose jobs may run again.
	IdempotentOps []string `json:"idempotent_ops,omitempty"`
	// Ops are the values of `args.op` that this executor serves; none: all.
	Ops []string `json:"ops,omitempty"`
}

// Option is an option of Handle and HandleOp.
type Option func(*Declaration)

// Idempotent lets every job of the task run again after an interruption.
func Idempotent(d *Declaration) { d.Idempotent = true }

// HostSessions says that everything this executor knows of a session is in the session's directory, so another executor
// may continue it. Without it, the process that ran the first job of a session runs them all.
func HostSessions(d *Declaration) { d.Sessions = "host" }

// Attributes adds free facts about the task, for example the version of a program.
func Attributes(attributes map[string]any) Option {
	return func(d *Declaration) { d.Attributes = attributes }
}

// Handler runs one job. The context ends when the job must stop; context.Cause says why.
type Handler[In, Out any] func(ctx context.Context, job *Job, args In) (Out, error)

type handler = Handler[json.RawMessage, any]

type task struct {
	Declaration
	handler handler
	// ops has the handlers of a task that serves single ops.
	ops map[string]handler
}

// Handle adds a task. The arguments of a job are decoded into In: a wrong or unknown field fails the job with
// `invalid_args`. Out must become JSON. With json.RawMessage for In or Out the text arrives as it is.
//
// An error that a handler returns after the end of its context is no failure of the task. A panic fails the job alone.
func Handle[In, Out any](e *Executor, key string, run Handler[In, Out], options ...Option) {
	e.add(key, func(ctx context.Context, job *Job, text json.RawMessage) (any, error) {
		var args In
		if err := decodeArgs(text, &args, true); err != nil {
			return nil, err
		}
		if strings.HasPrefix(key, "reelbolt.") {
			var order struct {
				Session struct{ Spec json.RawMessage }
			}
			if json.Unmarshal(text, &order) == nil {
				job.Spec = order.Session.Spec
			}
		}
		return run(ctx, job, args)
	}, options)
}

func (e *Executor) add(key string, handler handler, options []Option) *task {
	if e.tasks == nil {
		e.tasks = map[string]*task{}
	}
	if e.tasks[key] != nil {
		e.refused = errors.New(key + " is served twice")
	}
	added := &task{handler: handler}
	for _, option := range options {
		option(&added.Declaration)
	}
	e.tasks[key] = added
	return added
}

// HandleOp adds one op to the media sessions of a job type, for example `framehash` to `video.analyze.extract`. Other
// executors serve the other ops of these sessions. Job.Workspace is the directory that they share.
//
// In has the args of the op; unknown fields are ignored. Out must become a JSON object.
func HandleOp[In, Out any](e *Executor, jobType, op string, run Handler[In, Out], options ...Option) {
	key := "reelbolt." + jobType + ".v1"
	task := e.tasks[key]
	if task == nil || task.ops == nil {
		task = e.add(key, nil, nil)
		task.ops, task.Sessions = map[string]handler{}, "host"
		task.handler = task.runOp
	}
	if task.ops[op] != nil {
		e.refused = errors.New(op + " of " + key + " is served twice")
	}
	if op == "close" {
		e.refused = errors.New(`the op "close" ends the session and belongs to the protocol; choose another name`)
	}
	var own Declaration
	for _, option := range options {
		option(&own)
	}
	task.Ops = append(task.Ops, op)
	if own.Idempotent {
		task.IdempotentOps = append(task.IdempotentOps, op)
	}
	if own.Attributes != nil {
		task.Attributes = own.Attributes
	}
	task.ops[op] = func(ctx context.Context, job *Job, text json.RawMessage) (any, error) {
		var args In
		if err := decodeArgs(text, &args, false); err != nil {
			return nil, err
		}
		return run(ctx, job, args)
	}
}

// runOp finds the op that an order names.
func (t *task) runOp(ctx context.Context, job *Job, text json.RawMessage) (any, error) {
	order := struct {
		Op      string          `json:"op"`
		Args    json.RawMessage `json:"args"`
		OpID    string          `json:"opId"`
		JobID   string          `json:"jobId"`
		Session struct {
			Spec json.RawMessage `json:"spec"`
		} `json:"session"`
	}{Args: json.RawMessage("{}")}
	if err := decodeArgs(text, &order, false); err != nil {
		return nil, err
	}
	// The gateway's ids, so that one search finds a job in every log.
	job.Log = job.Log.With("op", order.Op, "opId", order.OpID, "jobId", order.JobID)
	job.Spec = order.Session.Spec
	run := t.ops[order.Op]
	if run == nil {
		message := fmt.Sprintf("this executor does not serve the op %q", clip(order.Op, 64))
		return nil, &TaskError{Type: "unsupported_op", Message: message}
	}
	return run(ctx, job, order.Args)
}

// decodeArgs names the first field that is wrong.
func decodeArgs(text json.RawMessage, args any, isStrict bool) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if isStrict {
		decoder.DisallowUnknownFields()
	}
	err := decoder.Decode(args)
	var wrong *json.UnmarshalTypeError
	if errors.As(err, &wrong) {
		err = fmt.Errorf("args.%s must be %s, not %s", wrong.Field, wrong.Type, wrong.Value)
	}
	if err != nil {
		return &TaskError{Type: "invalid_args", Message: strings.TrimPrefix(err.Error(), "json: ")}
	}
	return nil
}

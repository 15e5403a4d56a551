package reelhost

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"sync"

	"reelhost/internal/core"
)

// Job is what a handler knows of its job, besides the arguments.
type Job struct {
	ID   string
	Task string
	// Attempt counts from 1.
	Attempt int
	// SessionID is empty for a job without a session.
	SessionID string
	// Cwd is the submitter's working directory, if it sent one. Resolve relative paths in the arguments against it.
	Cwd string
	// Units are those that the job holds, for each resource that names its units: {"gpu": {"1"}}.
	Units map[string][]string
	// Spec is what the job type says about the session, for an op or a whole task `reelbolt.*`.
	Spec json.RawMessage
	// Log has the job's id in every line. `reelhost follow` shows the lines.
	Log *slog.Logger
	// Stdout and Stderr are the job's output, for `reelhost follow`. Give them to a Command to see its output there.
	Stdout, Stderr io.Writer

	directory   string // of the session
	outputDir   string // of all jobs; empty in a session
	report      func(progress json.RawMessage)
	runner      *runner
	executionID string
	stopped     <-chan struct{}
	notes       programNotes

	after []core.Dependency

	mu        sync.Mutex
	progress  progress
	workspace *os.Root
}

type progress struct {
	Stage   string   `json:"stage"`
	Percent *float64 `json:"percent,omitempty"`
	Detail  string   `json:"detail,omitempty"`
	Ending  bool     `json:"ending,omitempty"`
}

// Progress tells watchers how far the job is, in percent; below 0: not known. Ten reports a second are sent, always the
// latest.
func (j *Job) Progress(stage string, percent float64) {
	j.update(func(progress *progress) {
		progress.Stage, progress.Percent, progress.Detail = clip(stage, 200), nil, ""
		if percent >= 0 {
			percent = math.Min(percent, 100)
			progress.Percent = &percent
		}
	})
}

// Detail adds a text for people to the current progress, for example "3.1x, 12 s left".
func (j *Job) Detail(text string) {
	j.update(func(progress *progress) { progress.Detail = clip(text, 1_000) })
}

func (j *Job) update(change func(*progress)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.progress)
	text, _ := json.Marshal(j.progress)
	j.report(text)
}

// Workspace is the directory of the job's session. No path and no link leads out of it. It closes with the job; its
// Name is the absolute path, for programs that the job starts.
func (j *Job) Workspace() (*os.Root, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.workspace != nil {
		return j.workspace, nil
	}
	if j.directory == "" {
		return nil, errors.New("the job has no session, so it has no workspace")
	}
	var err error
	j.workspace, err = os.OpenRoot(j.directory)
	return j.workspace, err
}

func (j *Job) close() {
	j.runner.programs.endOf(j)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.workspace != nil {
		j.workspace.Close()
	}
}

// Command is exec.CommandContext in the directory of the session. When the context ends, the program and all that it
// started get SIGTERM, and SIGKILL after five seconds. What is left when the job ends has five seconds to finish, and
// is then ended in the same way. It is also killed when this process is.
//
// Return the command's error, or wrap it with %w. If a shutdown has ended the program, the job then counts as
// interrupted, and not as failed.
//
// Env is set: it has all variables of this process, secrets included, and REELHOST_OWNER, which finds the children that
// leave the process group. Outside a session it has REELHOST_JOB_ID, so that a script can make steps of the job. Append
// to it to add a variable. Assign a new slice to pass nothing else.
func (j *Job) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return j.command(ctx, keepsDaemons(), name, args)
}

// DaemonCommand is Command for a program that starts a daemon. A process that starts its own session, as with setsid,
// outlives the job and the executor. So does an orphan that has left the process group.
func (j *Job) DaemonCommand(ctx context.Context, name string, args ...string) *exec.Cmd {
	return j.command(ctx, true, name, args)
}

func (j *Job) command(ctx context.Context, keepsDaemons bool, name string, args []string) *exec.Cmd {
	start := &startContext{Context: ctx, onStart: func() {}}
	command := exec.CommandContext(start, name, args...)
	start.onAsked = func() { j.notes.noteStart(command) }
	command.Dir = j.directory
	command.WaitDelay = killAfter
	if command.Err == nil {
		if !j.isStopped() {
			j.markEnding(false)
		}
		var marker string
		marker, command.Err = j.runner.programs.add(ctx, owner{j, ctx.Done(), keepsDaemons}, command)
		start.onStart = setEnv(command, marker)
		if j.SessionID == "" {
			command.Env = append(command.Env, "REELHOST_JOB_ID="+j.ID)
		}
	}
	return command
}

package reelhost

import (
	"context"
	"encoding/json"

	"reelhost/internal/core"
)

// Dependency is a job of JobOptions.After. It has ended.
type Dependency struct {
	ID string
	// State is `completed`, `discarded` or `cancelled`.
	State string
	// Failed is also true for a completed job whose result has an `exitCode` other than 0. Only a job with RunIf sees it.
	Failed bool
	// Skipped: it did not run, because of RunIf.
	Skipped bool

	sent   core.Dependency
	runner *runner
}

// After returns the jobs of JobOptions.After, in that order. The error is always nil.
func (j *Job) After() ([]Dependency, error) {
	after := make([]Dependency, len(j.after))
	for at, sent := range j.after {
		after[at] = Dependency{sent.JobID, sent.State, sent.Failed, sent.Skipped, sent, j.runner}
	}
	return after, nil
}

// Outcome decodes its whole result, or returns its *TaskError, as JobHandle.Outcome does. The broker sends small outcomes
// with the order. Others are fetched now.
func (d Dependency) Outcome(ctx context.Context, result any) error {
	if d.sent.ResultJSON != "" || d.sent.Error != nil {
		return decodeOutcome(json.RawMessage(d.sent.ResultJSON), d.sent.Error, result)
	}
	// One at a time, so that an executor takes one more connection at most.
	d.runner.fetching.Lock()
	defer d.runner.fetching.Unlock()
	client := &Client{Socket: d.runner.socket, Log: d.runner.log}
	defer client.Close()
	return client.Job(d.ID).Outcome(ctx, result)
}
